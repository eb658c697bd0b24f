/** A plain receiver of `_news`, and a device made of it that knows nothing but the protocol. */

import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import type {
  ChangeBatch,
  ChangeSubscription,
  NewsLine,
  StreamCursor,
  StreamStartLine,
} from '../../src/core/sync/change-batches.ts';
import { type DocumentDelta, decodeDocumentDelta } from '../../src/core/sync/document-delta.ts';
import { parseRevisionHistory, type SyncedDocument } from '../../src/core/sync/synced-document.ts';
import { applyTextDelta } from '../../src/core/sync/text-delta.ts';
import { readResponseLines } from '../../src/sdk/client/requests/response-lines.ts';

interface Address {
  fetch(path: string, init: RequestInit): Promise<Response>;
}

export type Login = Record<string, string>;
export const loginOf = (name: string): Login => ({ authorization: `Basic ${btoa(`${name}:secret`)}` });
export const admin = loginOf('admin');

type News<Change> = (ChangeBatch<Change> & { readonly bytes: number }) | 'name' | 'end';

function post(node: Address, path: string, body: object, login: Login, signal: AbortSignal | null = null) {
  const headers = { 'content-type': 'application/json', ...login };
  return node.fetch(path, { method: 'POST', headers, body: JSON.stringify(body), signal });
}

/** Resolves after the first names. */
export async function subscribe<Change = DocumentDelta>(
  node: Address,
  subscriptions: readonly ChangeSubscription[],
  { login = admin, query = 'heartbeat=true' } = {},
) {
  const stop = new AbortController();
  const databases = [...new Set(subscriptions.map(({ database }) => database))];
  const body = { databases, subscriptions: JSON.stringify(subscriptions) };
  const answer = await post(node, `/_news?${query}`, body, login, stop.signal);
  const lines = readResponseLines(answer.body!)[Symbol.asyncIterator]();
  const streams = new Map<string, StreamStartLine>();
  async function next(): Promise<News<Change>> {
    const { done, value } = await lines.next();
    if (done) return 'end';
    if (value === '') return next();
    const line: NewsLine = JSON.parse(value);
    if ('db_name' in line) return 'name';
    if ('subscription' in line) {
      streams.set(line.stream, line);
      return next();
    }
    const former = streams.get(line.stream)!;
    const position = applyTextDelta(former.position, line.position);
    streams.set(line.stream, { ...former, position, to: line.to });
    const bytes = Buffer.byteLength(value) + 1;
    return { ...line, changes: line.changes as Change[], position, from: former.to, bytes };
  }
  for (const _ of databases) await next();
  return { next, close: () => stop.abort() };
}

export class ModelDevice {
  readonly documents = new Map<string, SyncedDocument>();
  position: string | undefined;
  cursor: StreamCursor | undefined;
  readonly subscription: ChangeSubscription;

  constructor(database: string, selector?: object) {
    this.subscription = { database, format: 'sync', selector };
  }

  async pull(node: Address, login = admin): Promise<void> {
    const { database, selector } = this.subscription;
    const body = { position: this.position, selector, fields: true, deltas: true };
    const answer = await post(node, `/${database}/_sync`, body, login);
    const lines = (await answer.text()).trim().split('\n');
    for (const line of lines.map((text) => JSON.parse(text))) {
      if (line.anew) this.documents.clear();
      if ('id' in line) this.#store(line);
      if ('position' in line) [this.position, this.cursor] = [line.position, line.cursor];
    }
  }

  take({ changes, from, position, stream, to }: ChangeBatch<DocumentDelta>): 'applied' | 'known' | 'gap' | 'no base' {
    if (stream !== this.cursor?.stream || from > this.cursor.to) return 'gap';
    if (to <= this.cursor.to) return 'known';
    const decoded = changes.map((delta) => {
      const contentOf = (revision: string) =>
        this.documents.get(delta.id)?.versions.find(({ rev }) => rev === revision);
      return decodeDocumentDelta(delta, contentOf, sha256Digest128);
    });
    if (decoded.includes(undefined)) return 'no base';
    for (const document of decoded) this.#store(document!);
    [this.position, this.cursor] = [position, { stream, to }];
    return 'applied';
  }

  /** Without what depends on the way of the data: the length of histories, compacted ancestors, and the time of the visit. */
  state() {
    const documents = [...this.documents].map(([id, { history, sides, versions }]) => {
      return [id, { sides: versions.slice(0, sides), winner: parseRevisionHistory(history).leaves[0]?.revision }];
    });
    const position = this.position?.replace(/(~v\w+\.\d+)\.\d+/, '$1');
    return JSON.parse(JSON.stringify({ documents: Object.fromEntries(documents), position, cursor: this.cursor }));
  }

  #store(document: SyncedDocument): void {
    if (document.history === '') this.documents.delete(document.id);
    else this.documents.set(document.id, document);
  }
}
