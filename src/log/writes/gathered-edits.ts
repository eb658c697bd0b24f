/**
 * Puts edits that arrive at one moment, from any number of requests, into one entry of the log. So the log, the other nodes and
 * their disks have to work only once.
 *
 *     PUT a ─┐
 *     PUT b ─┼─► check each ─► log [a b] as one entry ─► acknowledged: each is told its own
 *     PUT c ─┘        └─ c is no leaf: told so, and nothing of it is logged
 *
 * 1. The edits of an entry are of different documents, and no other write of these is on its way. An edit that would have to wait
 *    for another write of its document goes alone, so that no other edit waits with it.
 * 2. The edits of an entry ask for the same acknowledgement, so they share the fate of the entry.
 * 3. Nothing else happens between the check and the lock, so no id has to be locked for the check.
 */

import type { DocumentEdit, EditOutcome } from '../../database/model.ts';
import type { WriteOptions, WriteReceipt } from '../../database/writing/writes.ts';
import type { RevisionPath } from '../../document/document.ts';
import { Moment } from '../../runtime/moment.ts';
import { type Tenant, yieldIfDue } from '../../runtime/time-slices.ts';
import type { LoggedRevision } from '../catalog/commands.ts';
import type { IdLocks } from './id-locks.ts';

/** A log entry carries at most this many revisions and roughly this many bytes. */
const revisionsPerEntry = 256;
const entryBytes = 1_000_000;
/** A replicated revision brings the ids of its ancestors, which may be far larger than its body. */
const ancestorBytes = 32;

/** One write of a request after its check. */
export interface Checked {
  readonly outcome: EditOutcome;
  /** Empty if the write failed, or was known already. */
  readonly logged: readonly LoggedRevision[];
}

/**
 * Refuses a write that may not wait but would have to. It would wait for another write of its document, or until it is certain
 * that this node still leads and may refuse it. The write was not begun.
 */
export class DocumentBusy extends Error {
  override readonly name = 'DocumentBusy';
}

interface Gathered {
  readonly edit: DocumentEdit;
  readonly options: WriteOptions;
  readonly resolve: (outcome: EditOutcome) => void;
  readonly reject: (cause: unknown) => void;
}

interface CheckedEdit extends Gathered, Checked {}

export interface GatheredEditsContext {
  readonly locks: IdLocks;
  readonly tenant: () => Tenant;
  /**
   * Checks each edit by itself against applied state, as many of the first ones as fit into a turn. The error of an edit takes
   * the place of its result. @throws TercetError `not_leader`
   */
  readonly check: (edits: readonly DocumentEdit[]) => readonly (Checked | Error)[];
  /** Logs one entry and waits for its acknowledgement. Calls `unlock` once the entry is applied, or never will be. */
  readonly log: (
    revisions: readonly LoggedRevision[],
    options: Pick<WriteOptions, 'ack' | 'onReceipt'>,
    unlock: () => void,
  ) => Promise<void>;
  /** Resolves once this node has confirmed that it leads. */
  readonly barrier: () => Promise<void>;
  /** Makes an edit that has to wait for another one of its document. */
  readonly alone: (edit: DocumentEdit, options: WriteOptions) => Promise<EditOutcome>;
}

export class GatheredEdits {
  readonly #context: GatheredEditsContext;
  readonly #moment = new Moment<undefined, Gathered>({
    itemsMax: revisionsPerEntry,
    bytesMax: entryBytes,
    send: (_, alike) => this.#take(alike),
  });

  constructor(context: GatheredEditsContext) {
    this.#context = context;
  }

  edit(edit: DocumentEdit, options: WriteOptions): Promise<EditOutcome> {
    const wish = options.ack === undefined ? '' : JSON.stringify(options.ack);
    return new Promise((resolve, reject) => {
      this.#moment.add(wish, undefined, { edit, options, resolve, reject }, edit.body.length);
    });
  }

  #take(alike: readonly Gathered[]): void {
    const { alone, locks } = this.#context;
    const taken = new Set<string>();
    const free: Gathered[] = [];
    const waiting: Gathered[] = [];
    for (const gathered of alike) {
      const { id } = gathered.edit;
      const isFree = !taken.has(id) && locks.isFree(id);
      (isFree ? free : waiting).push(gathered);
      taken.add(id);
    }
    if (free.length > 0) this.#begin(free);
    // The free edits hold their ids by now, so these queue behind those of the same documents.
    for (const { edit, options, reject, resolve } of waiting) {
      if (options.mayNotWait) reject(new DocumentBusy());
      else alone(edit, options).then(resolve, reject);
    }
  }

  #begin(alike: readonly Gathered[]): void {
    let checked: readonly (Checked | Error)[];
    try {
      checked = this.#context.check(alike.map(({ edit }) => edit));
    } catch (cause) {
      for (const { reject } of alike) reject(cause);
      return;
    }
    const news: CheckedEdit[] = [];
    const refused: CheckedEdit[] = [];
    for (const [place, gathered] of alike.slice(0, checked.length).entries()) {
      const one = checked[place]!;
      if (one instanceof Error) gathered.reject(one);
      else if (one.logged.length > 0) news.push(checkedEdit(gathered, one));
      else if (one.outcome.kind === 'written') gathered.resolve(one.outcome);
      else if (gathered.options.mayNotWait) gathered.reject(new DocumentBusy());
      else refused.push(checkedEdit(gathered, one));
    }
    for (const entry of inEntries(news)) void this.#log(entry);
    if (refused.length > 0) void this.#refuse(refused);
    if (checked.length < alike.length) void this.#takeLater(alike.slice(checked.length));
  }

  async #takeLater(alike: readonly Gathered[]): Promise<void> {
    const pause = yieldIfDue(this.#context.tenant());
    if (pause !== undefined) await pause;
    this.#take(alike);
  }

  /**
   * Refuses edits once this node has confirmed that it leads. A leader that was replaced without knowing would judge by old data.
   */
  async #refuse(refused: readonly CheckedEdit[]): Promise<void> {
    try {
      await this.#context.barrier();
      for (const { outcome, resolve } of refused) resolve(outcome);
    } catch (cause) {
      for (const { reject } of refused) reject(cause);
    }
  }

  async #log(entry: readonly CheckedEdit[]): Promise<void> {
    const { ack } = entry[0]!.options;
    const onReceipt = (receipt: WriteReceipt) => {
      for (const { options } of entry) options.onReceipt?.(receipt);
    };
    try {
      const unlock = this.#context.locks.hold(entry.map(({ edit }) => edit.id));
      await this.#context.log(revisionsOf(entry), { ack, onReceipt }, unlock);
    } catch (cause) {
      for (const { reject } of entry) reject(cause);
      return;
    }
    for (const { outcome, resolve } of entry) resolve(outcome);
  }
}

function checkedEdit({ edit, options, reject, resolve }: Gathered, { logged, outcome }: Checked): CheckedEdit {
  return { edit, options, resolve, reject, outcome, logged };
}

export function revisionsOf(entry: readonly Pick<Checked, 'logged'>[]): LoggedRevision[] {
  const revisions: LoggedRevision[] = [];
  for (const { logged } of entry) for (const revision of logged) revisions.push(revision);
  return revisions;
}

/** Splits writes into entries. All revisions of one write stay in one entry. */
export function inEntries<Write extends Pick<Checked, 'logged'>>(news: readonly Write[]): Write[][] {
  return [...inParts(news, ({ logged }) => logged)];
}

/** Splits items into parts that each fill about one entry. The caller gets a part as soon as it is complete. */
export function* inParts<Item>(
  items: Iterable<Item>,
  revisionsOfItem: (
    item: Item,
  ) => readonly (Pick<LoggedRevision, 'body' | 'marks'> & { readonly path?: RevisionPath })[],
): Generator<Item[]> {
  let part: Item[] = [];
  let bytes = 0;
  let count = 0;
  for (const item of items) {
    if (bytes > entryBytes || count >= revisionsPerEntry) {
      yield part;
      part = [];
      bytes = 0;
      count = 0;
    }
    part.push(item);
    const revisions = revisionsOfItem(item);
    count += revisions.length;
    for (const { body, marks, path } of revisions)
      bytes += body.length + (marks?.length ?? 0) + ancestorBytes * (path?.ids.length ?? 0);
  }
  if (part.length > 0) yield part;
}
