/** Reads what a program's own `fetch` sees, so that tests can judge the batches of `_news`, and tell them from pulls. */

import type { ChangeSubscription, NewsLine } from '../../src/core/sync/change-batches.ts';

/** The same answer, whose reader also shows each complete line to `see`. An error of `see` breaks the answer off. */
export function showingLines(answer: Response, see: (line: string) => void): Response {
  const decoder = new TextDecoder();
  let rest = '';
  const lines = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, next) {
      const parts = (rest + decoder.decode(chunk, { stream: true })).split('\n');
      rest = parts.pop()!;
      for (const line of parts) see(line);
      next.enqueue(chunk);
    },
    flush: () => void (rest && see(rest)),
  });
  return answer.body === null ? answer : new Response(answer.body.pipeThrough(lines), answer);
}

/** @returns a function that gives the database and the changes of each line of one connection. A name or a heartbeat has none */
export function batchReader(requestBody: unknown) {
  const subscriptions: readonly ChangeSubscription[] = JSON.parse(
    JSON.parse(String(requestBody)).subscriptions ?? '[]',
  );
  const databases = new Map<string, string>();
  return (text: string) => {
    const line: NewsLine | undefined = text === '' ? undefined : JSON.parse(text);
    if (line === undefined || !('stream' in line)) return undefined;
    if ('subscription' in line) databases.set(line.stream, subscriptions[line.subscription]!.database);
    return { database: databases.get(line.stream)!, changes: 'changes' in line ? line.changes : [] };
  };
}

/** The traffic of one device or client. */
export class Traffic {
  /** A node has answered `_news`. */
  isWaiting = false;
  /** The pushes with a delta that a node has taken. */
  pushedDeltas = 0;
  /** The batches in which a revision was a delta. */
  receivedDeltas = 0;
  /** The revisions that the program has shown, although only a batch had brought them. */
  readonly applied = new Set<string>();
  readonly #send: typeof fetch;
  readonly #inBatches = new Set<string>();
  readonly #elsewhere = new Set<string>();

  constructor(send: typeof fetch) {
    this.#send = send;
  }

  readonly fetch: typeof fetch = async (url, init) => {
    const isNews = new URL(String(url)).pathname === '/_news';
    const sent = init?.body instanceof Blob ? await init.body.text() : '';
    addDigests(this.#elsewhere, sent);
    const answer = await this.#send(url, init);
    this.isWaiting ||= isNews;
    return showingLines(answer, (line) => {
      addDigests(isNews ? this.#inBatches : this.#elsewhere, line);
      if (isNews && line.includes('"checksum":')) this.receivedDeltas += 1;
      if (line === '[]' && sent.includes('"_delta":')) this.pushedDeltas += 1;
    });
  };

  /** To be called when the program shows a revision. */
  shows(revision = ''): void {
    const digest = revision.slice(-32);
    if (this.#inBatches.has(digest) && !this.#elsewhere.has(digest)) this.applied.add(revision);
  }
}

function addDigests(digests: Set<string>, text: string): void {
  for (const [digest] of text.matchAll(/\b[0-9a-f]{32}\b/g)) digests.add(digest);
}
