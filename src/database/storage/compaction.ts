/**
 * Compaction frees space. It forgets the bodies of revisions that are no longer leaves, ancestors beyond `_revs_limit`,
 * attachments that no revision names any more, marks that nothing needs, and ids of deleted documents in the hash tree.
 * Then it asks the store to free the space. It runs beside reads and writes, a few documents at a time.
 *
 * Ancestors decide whether a revision that arrives again is a conflict. Replicas that apply one log must decide alike,
 * but each compacts at its own time. So in a single-leader database only writes forget ancestors.
 *
 * A compaction starts when superseded bodies take more room than the current ones, and on request. A request changes the
 * database's settings. So it reaches all replicas, and on each it comes after all earlier writes:
 *
 *     settings   compactions 3        three requests so far
 *     z          compactions 2        this replica was away, or was killed during the third: it compacts when it is opened
 */

import type { Revision } from '../../document/graph/revision.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import { bodyKeyParts, keyKinds, kindOf, textOf } from '../../store/keys.ts';
import type { Entry } from '../../store/store.ts';
import { needsMarks } from '../conflicts/turn-marks.ts';
import type { DatabaseContext } from '../context.ts';
import { stretchesIn, tidied } from '../leaderless/bucket-ids.ts';
import { decodeQuarantined } from '../leaderless/quarantine.ts';
import type { ReadContext } from '../reading/reads.ts';
import type { DatabaseSettings } from '../settings.ts';
import { type ApplySettings, applyCompaction } from '../writing/apply.ts';
import type { Counters, Turn } from '../writing/turn.ts';
import { inTurns, whileRoom } from '../writing/turn-cost.ts';
import type { Writer } from '../writing/writer.ts';
import type { Blobs } from './blobs.ts';
import { type BodyRecord, decodeBody, decodeHeadBody, decodeNodeCount } from './records.ts';

const DOCUMENTS_PER_TURN = 200;
/** With fewer superseded bytes, a compaction would cost more than it frees. */
const SUPERSEDED_BYTES_MIN = 33_554_432;

export function isCompactionDue(counters: Counters): boolean {
  return counters.supersededBytes >= Math.max(SUPERSEDED_BYTES_MIN, counters.bodyBytes);
}

interface CompactedRecord {
  readonly compactions?: number | undefined;
}

/** Whether a requested compaction has not been completed on this replica. */
export function isCompactionOwed(
  { keys, store }: ReadContext,
  { compactions }: Pick<DatabaseSettings, 'compactions'>,
): boolean {
  const record = unlessLost(() => store.get(keys.single(keyKinds.compacted)));
  const done = record && (JSON.parse(Buffer.from(record).toString()) as CompactedRecord);
  return compactions !== done?.compactions;
}

interface CompactionContext extends DatabaseContext {
  readonly settings: () => ApplySettings & DatabaseSettings;
  readonly writer: Writer;
  readonly blobs: Blobs;
  /** Returns true after the database was deleted or closed. Compaction then stops where it is. */
  readonly stopped: () => boolean;
}

/** Runs the compactions of one replica: one at a time, and none while somebody holds its records (record-holds.ts). */
export class Compactor {
  running: Promise<void> | undefined;
  readonly #context: CompactionContext;
  #isRequested = false;

  constructor(context: CompactionContext) {
    this.#context = context;
  }

  /** If a compaction is running, another one follows it. @returns {@link running} */
  request(): Promise<void> | undefined {
    if (!this.#isRequested) {
      this.#isRequested = true;
      this.#runWhenFree();
    }
    return this.running;
  }

  #runWhenFree(): void {
    this.#context.holds.whenFree(this.#context.keys.number, () => {
      if (this.#isRequested && !this.#context.stopped()) this.running ??= this.#run();
    });
  }

  async #run(): Promise<void> {
    const { holds, keys, onBackgroundFailure, stopped } = this.#context;
    while (this.#isRequested && !holds.isHeld(keys.number) && !stopped()) {
      this.#isRequested = false;
      await compactDatabase(this.#context).catch((cause) => onBackgroundFailure('compaction', cause));
    }
    // This must happen before anything else runs, so that the next request starts a new compaction.
    this.running = undefined;
    this.#runWhenFree();
  }
}

async function compactDatabase(context: CompactionContext): Promise<void> {
  const { compactions } = context.settings();
  await context.writer.submit((turn) => turn.countSupersededAnew());
  await forgetOldBodies(context);
  if (context.isLogged !== true) await shortenHistories(context);
  await forgetStrayMarks(context);
  if (context.stopped()) return;
  await context.blobs.sweep(() => namedBlobs(context));
  await forgetStrayIds(context);
  const { keys, store } = context;
  for (const kind of [keyKinds.body, keyKinds.chunk]) await store.reclaim(keys.range(kind));
  if (context.stopped() || !isCompactionOwed(context, { compactions })) return;
  const record: CompactedRecord = { compactions };
  const value = Buffer.from(JSON.stringify(record));
  await store.commit([{ kind: 'put', key: keys.single(keyKinds.compacted), value }]);
}

async function forgetOldBodies(context: CompactionContext): Promise<void> {
  const { keys, store } = context;
  let ids = new Set<string>();
  for await (const entries of store.scan(keys.range(keyKinds.body), { keysOnly: true })) {
    for (const { key } of entries) {
      ids.add(bodyKeyParts(key).id);
      if (ids.size < DOCUMENTS_PER_TURN) continue;
      await compactDocuments(context, ids);
      ids = new Set();
    }
    if (context.stopped()) return;
  }
  await compactDocuments(context, ids);
}

async function shortenHistories(context: CompactionContext): Promise<void> {
  const { keys, settings, store } = context;
  for await (const entries of store.scan(keys.range(keyKinds.head))) {
    const { revisionsLimit } = settings();
    const long = entries.filter(({ value }) => decodeNodeCount(value) > revisionsLimit);
    await compactDocuments(context, new Set(long.map(({ key }) => textOf(key))));
    if (context.stopped()) return;
  }
}

async function compactDocuments(context: CompactionContext, ids: ReadonlySet<string>): Promise<void> {
  if (ids.size === 0 || context.stopped()) return;
  await inTurns([...ids], (rest) =>
    context.writer.submit((turn) => {
      const own = context.settings();
      const settings = context.isLogged === true ? { ...own, revisionsLimit: Number.POSITIVE_INFINITY } : own;
      return Array.from(whileRoom(turn, rest), (id) => applyCompaction(turn, id, settings));
    }),
  );
}

/** Deletes the marks of old revisions and of those that have left their graph, and all marks under a rule that needs none. */
async function forgetStrayMarks({ keys, stopped, store, writer }: CompactionContext): Promise<void> {
  const forget = (turn: Turn, { key }: Entry) => {
    const { id, revision } = bodyKeyParts(key) as { readonly id: string; readonly revision: Revision };
    const head = turn.keepsMarks ? turn.head(id) : undefined;
    if (head === undefined || !needsMarks(head.graph, revision)) turn.setMarks(id, revision, undefined);
  };
  for await (const entries of store.scan(keys.range(keyKinds.marks), { keysOnly: true })) {
    if (stopped()) return;
    await inTurns(entries, (rest) =>
      writer.submit((turn) => Array.from(whileRoom(turn, rest), (entry) => forget(turn, entry))),
    );
  }
}

/**
 * Removes ids of deleted documents from the hash tree. It keeps the ids of committed documents; a document that a turn
 * adds brings its own id.
 */
async function forgetStrayIds(context: CompactionContext): Promise<void> {
  const { keys, store, writer } = context;
  const strays = await writer.submit((turn) => turn.leaderless?.countStraysAnew() ?? 0);
  if (strays === 0) return;
  const isThere = (id: string) => store.get(keys.ofText(keyKinds.head, id)) !== undefined;
  for await (const stretch of stretchesIn(context)) {
    if (context.stopped()) return;
    await writer.submit((turn) => {
      for (const operation of tidied(stretch, keys, isThere)) turn.add(operation);
    });
  }
}

/**
 * Every blob that a stored revision names, including those in quarantine. One snapshot covers bodies and heads, because
 * a displaced winner moves from one to the other, and two snapshots could miss it in both. The keys of these kinds are
 * next to each other.
 */
async function namedBlobs({ keys, store }: CompactionContext): Promise<ReadonlySet<string>> {
  const named = new Set<string>();
  const heads = keys.range(keyKinds.head);
  const both = { from: keys.range(keyKinds.body).from, to: heads.to };
  for await (const entries of store.scan(both)) {
    for (const entry of entries) for (const { blob } of attachmentsIn(entry)) named.add(blob);
  }
  return named;
}

export function attachmentsIn({ key, value }: Entry): BodyRecord['attachments'] {
  const kind = kindOf(key);
  if (kind === keyKinds.body) return decodeBody(value).attachments;
  if (kind === keyKinds.head) return decodeHeadBody(value).attachments;
  return kind === keyKinds.quarantine ? decodeQuarantined(key, value).attachments : [];
}
