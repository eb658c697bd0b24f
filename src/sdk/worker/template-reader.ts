/**
 * Reads the changes of a template's databases for worker.ts. One connection names the databases that change (`_template_updates`).
 * The reader fetches one page of `_changes` from a few of them at a time, and the pages take turns with each change.
 *
 *     idle ─► due ─► being read ─► has a page ─► idle, or due again behind the others
 *                        └─► fails ─► pauses ─► due
 */

import {
  feedPositionsInToken,
  formatFeedPosition,
  mergeFeedPositions,
  parseSinceToken,
} from '../../core/replication/feed-position.ts';
import type { ReplicaEndLine, TemplateLine } from '../../core/sync/template-lines.ts';
import { hasHttpStatus } from '../client/client-errors.ts';
import { fetchRowsAsStream } from '../client/documents/document-lists.ts';
import { retryOnNodeFailure } from '../client/live/feeds.ts';
import { LongPollFallback, type WaitRequest } from '../client/live/long-poll-fallback.ts';
import type { ClientCallExecutor } from '../client/requests/client-call-executor.ts';
import { abortableSleep, jitteredBackoffMs, onAbort } from '../client/requests/waiting.ts';
import type { Call, Change } from '../client/types/client-types.ts';

/** The pages that are being read or handed out. They bound the worker's connections and memory. */
const pagesMax = 8;
/** Databases whose last read has failed get only some of the pages, because each may fail slowly. */
const retriesMax = 4;
/** Until a database has failed once, its read may block any page. So it gives up early. */
const firstDeadlineMsMax = 8_000;
/** Only a new list tells of a deletion whose node has failed between two long polls. */
const relistMs = 300_000;
const pageRowsMax = 50;
const pageLengthMax = 262_144;

interface FollowedDatabase {
  readonly name: string;
  /** The sequence after the last finished change. */
  since: string | undefined;
  line?: ReplicaEndLine;
  isIdle: boolean;
  failures: number;
}

interface Page<Body> {
  readonly followed: FollowedDatabase;
  readonly rows: Change<Body>[];
  /** The sequence after the last row. */
  readonly end: string;
  /** The line whose changes the page has to their end. Undefined: more rows wait. */
  readonly answers: ReplicaEndLine | undefined;
}

/** A change, or only a new position. */
interface Delivery<Body> {
  readonly database: string;
  readonly row?: Change<Body> | undefined;
  /** Marks the delivery as done. Gives the position to store, or undefined for a database that is gone. */
  readonly finish: () => string | undefined;
}

export class TemplateReader<Body> {
  readonly #calls: ClientCallExecutor;
  readonly #call: Call & { readonly signal: AbortSignal };
  readonly #databases = new Map<string, FollowedDatabase>();
  readonly #due = new Set<FollowedDatabase>();
  readonly #dueAfterFailure = new Set<FollowedDatabase>();
  readonly #pages: Page<Body>[] = [];
  readonly #gone = new Set<string>();
  #pageCount = 0;
  #retryCount = 0;
  #failure: { readonly cause: unknown } | undefined;
  #wake: (() => void) | undefined;

  /** Reads until the signal aborts. */
  constructor(
    calls: ClientCallExecutor,
    template: string,
    positions: ReadonlyMap<string, string>,
    call: Call & { readonly signal: AbortSignal },
  ) {
    this.#calls = calls;
    this.#call = call;
    for (const [name, since] of positions) this.#databases.set(name, { name, since, isIdle: true, failures: 0 });
    this.#listen(template).catch(this.#fail);
  }

  /** The caller finishes a delivery before it asks for the next. @throws the signal's reason, or a node's refusal of the connection */
  async next(): Promise<Delivery<Body>> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure.cause;
      const gone = takeFirst(this.#gone);
      if (gone !== undefined) return { database: gone, finish: () => undefined };
      const page = this.#pages.shift();
      if (page === undefined)
        await abortableSleep(Infinity, this.#call.signal, (wake) => {
          this.#wake = wake;
        });
      else if (this.#isFollowed(page.followed))
        return { database: page.followed.name, row: page.rows[0], finish: () => this.#finishRow(page) };
      else this.#releasePage();
    }
  }

  readonly #fail = (cause: unknown): void => {
    this.#failure ??= { cause };
    this.#wake?.();
  };

  async #listen(template: string): Promise<never> {
    const fallback = new LongPollFallback({ ...this.#calls.waitTiming(this.#call), renewalMs: relistMs });
    let hasConnected = false;
    for (let round = 3; ; round++) {
      await retryOnNodeFailure(this.#call, async () => {
        for await (const _ of this.#connect(template, fallback)) {
          hasConnected = true;
          round = 2;
        }
      }).catch((error) => {
        // A cluster that is being restored lacks the template for a while. At the start, the name is more likely misspelt.
        if (!hasConnected || !hasHttpStatus(error, 404)) throw error;
        this.#calls.options.onFault?.(error);
      });
      // A node ends the answer when it stops, or when a token expires.
      await abortableSleep(jitteredBackoffMs(round), this.#call.signal);
    }
  }

  /** Reads one stream or long poll, and yields at each line. A stream that a proxy holds back ends without an error. */
  async *#connect(template: string, fallback: LongPollFallback): AsyncIterable<void> {
    const own = new AbortController();
    const { signal } = own;
    const end = () => own.abort();
    this.#call.signal.throwIfAborted();
    const release = onAbort(this.#call.signal, end);
    const send = ({ continuations, query: waiting, read }: WaitRequest<TemplateLine>) => {
      const query = { template, ...waiting, continuations: JSON.stringify(continuations) };
      const request = { ...this.#call, path: '/_template_updates', query, signal, isLong: true };
      return this.#calls.stream({ ...request, waitMs: waiting.longpoll }, (chunks) => this.#readLines(read(chunks)));
    };
    try {
      yield* fallback.request(signal, end, send);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      release();
    }
  }

  async *#readLines(lines: AsyncIterable<TemplateLine | undefined>): AsyncIterable<void> {
    const unlisted = new Set(this.#databases.keys());
    for await (const line of lines) {
      if (line?.kind === 'listed') for (const name of unlisted) this.#forget(name);
      else if (line !== undefined) unlisted.delete(line.db_name);
      if (line?.kind === 'gone') this.#forget(line.db_name);
      if (line?.kind === 'end') this.#noteEnd(line);
      yield;
    }
  }

  #noteEnd(line: ReplicaEndLine): void {
    const name = line.db_name;
    const followed = this.#databases.get(name) ?? { name, since: undefined, isIdle: true, failures: 0 };
    this.#databases.set(name, followed);
    followed.line = line;
    if (followed.isIdle && !hasReadThrough(followed.since, line.seq)) this.#makeDue(followed);
  }

  #forget(name: string): void {
    if (this.#databases.delete(name)) this.#gone.add(name);
    this.#wake?.();
  }

  /** False also when a new database has taken the name. */
  #isFollowed(followed: FollowedDatabase): boolean {
    return this.#databases.get(followed.name) === followed;
  }

  #makeDue(followed: FollowedDatabase): void {
    followed.isIdle = false;
    (followed.failures === 0 ? this.#due : this.#dueAfterFailure).add(followed);
    this.#startReads();
  }

  #startReads(): void {
    while (this.#pageCount < pagesMax && !this.#call.signal.aborted) {
      const followed = (this.#retryCount < retriesMax && takeFirst(this.#dueAfterFailure)) || takeFirst(this.#due);
      if (followed === undefined) return;
      if (this.#isFollowed(followed)) this.#read(followed).catch(this.#fail);
    }
  }

  async #read(followed: FollowedDatabase): Promise<void> {
    const retries = Math.sign(followed.failures);
    this.#pageCount += 1;
    this.#retryCount += retries;
    const page = await this.#fetchPage(followed).catch((cause) => this.#report(followed, cause));
    this.#retryCount -= retries;
    if (page === undefined) {
      this.#releasePage();
      await abortableSleep(jitteredBackoffMs(++followed.failures + 2), this.#call.signal);
      return this.#makeDue(followed);
    }
    followed.failures = 0;
    this.#pages.push(page);
    this.#wake?.();
    this.#startReads();
  }

  #report({ name }: FollowedDatabase, cause: unknown): undefined {
    this.#call.signal.throwIfAborted();
    // The connection is about to say that the database is gone.
    if (hasHttpStatus(cause, 404) && cause.subcode === 'no_database') return;
    this.#calls.options.onFault?.(new Error(`The worker cannot read ${name}, and tries again: ${cause}`, { cause }));
  }

  async #fetchPage(followed: FollowedDatabase): Promise<Page<Body>> {
    const calls = this.#calls;
    const { failures, line, name: database, since = '0' } = followed;
    const deadlineMs = Math.min(calls.deadlineMs(this.#call), failures === 0 ? firstDeadlineMsMax : Infinity);
    const query = { since, include_docs: true, limit: pageRowsMax, heartbeat: calls.heartbeatMs({ deadlineMs }) };
    // The session keeps the worker from going back in time. A client may give its session up, and then sends the header.
    const after = line?.after;
    if (after !== undefined) calls.session.record(database, after);
    const headers = after === undefined ? {} : { 'tercet-after': after };
    const request = { ...this.#call, database, path: '/_changes', query, headers, deadlineMs };
    const rows: Change<Body>[] = [];
    let length = 0;
    type Row = Change<Body> | { readonly id?: undefined; readonly last_seq: string };
    for await (const [row, rowLength] of fetchRowsAsStream<Row>(calls, request)) {
      if (row.id === undefined) {
        query.since = row.last_seq;
        continue;
      }
      rows.push(row);
      query.since = row.seq;
      length += rowLength;
      if (length > pageLengthMax) break;
    }
    const isWhole = rows.length < pageRowsMax && length <= pageLengthMax;
    return { followed, rows, end: query.since, answers: isWhole ? line : undefined };
  }

  #finishRow(page: Page<Body>): string | undefined {
    const { answers, end, followed, rows } = page;
    const row = rows.shift();
    followed.since = withOtherFeeds(rows.length > 0 ? row!.seq : end, followed.since);
    if (rows.length > 0) this.#pages.push(page);
    else {
      followed.isIdle =
        answers !== undefined && (followed.line === answers || hasReadThrough(followed.since, followed.line!.seq));
      if (!followed.isIdle) this.#due.add(followed);
      this.#releasePage();
    }
    return this.#isFollowed(followed) ? followed.since : undefined;
  }

  #releasePage(): void {
    this.#pageCount -= 1;
    this.#startReads();
  }
}

/** Whether a feed is empty, or a reader's sequence names its end. A sequence has a part for each replica (replication/feed-position.ts). */
function hasReadThrough(since: string | undefined, end: string): boolean {
  return end.startsWith('0-') || `~${since}~`.includes(`~${end}~`);
}

/** The sequences of a region name only its own feed. A worker that returned from there would read the other feeds from the beginning. */
function withOtherFeeds(sequence: string, earlier = '0'): string {
  const [own, ...others] = feedPositionsInToken(parseSinceToken(sequence));
  if (own === undefined) return sequence;
  const kept = feedPositionsInToken(parseSinceToken(earlier)).filter(
    ({ incarnation }) => incarnation !== own.incarnation,
  );
  return formatFeedPosition(own, mergeFeedPositions(others, kept));
}

function takeFirst<Item>(items: Set<Item>): Item | undefined {
  const [first] = items;
  if (first !== undefined) items.delete(first);
  return first;
}
