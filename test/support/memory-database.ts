/** A database in a memory store for tests, and short functions for writing to it. */

import { parseDocument } from '../../src/core/document/document.ts';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { failure } from '../../src/core/errors/errors.ts';
import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import type { ValidationFunctionRunner } from '../../src/storage/database/admission/write-validator.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { Databases, type WritePathFactory } from '../../src/storage/database/databases.ts';
import type {
  ChangesBatch,
  DatabaseReplicationConfig,
  DocumentEdit,
  EditOutcome,
  ReplicatedRevision,
} from '../../src/storage/database/model.ts';
import type { MemoryStore } from '../../src/storage/store/memory-store.ts';
import { createMemoryStore } from '../../src/storage/store/memory-store.ts';
import type { KeyValueStore } from '../../src/storage/store/store.ts';

/** Runs the functions in this thread, which is safe only for the tests' own code: `throw 'no'` is a refusal. */
export const runValidationInThread: ValidationFunctionRunner = async (functions, texts) =>
  texts.map((text) => {
    for (const { text: design = '{}' } of functions) {
      const { validate_doc_update: source } = JSON.parse(design) as { readonly validate_doc_update: string };
      const validate = new Function(`return ${source}`)() as (...values: readonly unknown[]) => void;
      try {
        validate(...(JSON.parse(text) as readonly unknown[]));
      } catch (reason) {
        return failure('forbidden', String(reason));
      }
    }
    return undefined;
  });

export async function openTestDatabases(
  store: KeyValueStore = createMemoryStore(),
  clock: Clock = systemClock,
  routeWrites?: WritePathFactory,
  node = 'n1',
  runValidation = runValidationInThread,
): Promise<Databases> {
  return createTestDatabases(store, clock, node, runValidation).open(routeWrites);
}

/** Databases that are not open yet. */
export function createTestDatabases(
  store: KeyValueStore,
  clock = systemClock,
  node = 'n1',
  runValidation = runValidationInThread,
): Databases {
  return new Databases({
    runValidation,
    store,
    digest: sha256Digest128,
    clock,
    random: systemRandom,
    node,
    onBackgroundFailure: (work, cause) => {
      // A real crash ends the process. Here the work goes on, until it next uses its store.
      if (cause instanceof Error && cause.message.endsWith('the store is crashed')) return;
      throw new Error(`${work} failed`, { cause });
    },
  });
}

export async function openTestDatabase(store?: KeyValueStore, clock?: Clock): Promise<Database> {
  return (await openTestDatabases(store, clock)).create('test');
}

/** A leaderless database. When the store has one already, it is opened again. */
export async function openLeaderlessDatabase(
  options: {
    readonly store?: MemoryStore;
    readonly clock?: Clock;
    readonly resolver?: LeaderlessSettings['resolver'];
  } = {},
): Promise<Database> {
  const databases = await openTestDatabases(options.store, options.clock);
  if (databases.has('carts')) return databases.get('carts');
  const replication = leaderlessTestConfig(options.resolver);
  return databases.create('carts', { incarnation: systemRandom.hex(8), replication });
}

export function leaderlessTestConfig(resolver: LeaderlessSettings['resolver'] = 'siblings'): DatabaseReplicationConfig {
  const settings: LeaderlessSettings = {
    preset: 'dynamo',
    n: 3,
    r: 2,
    w: 2,
    pr: 0,
    pw: 0,
    quorum: 'sloppy',
    resolver,
    hints: true,
    readRepair: 'async',
    antiEntropy: true,
    readTimeoutMs: 1_000,
    writeTimeoutMs: 1_000,
    hintWindowMs: 1_000,
    tombstoneHorizonMs: 1_000,
  };
  return { strategy: 'leaderless', reference: 1, identity: 'f00', settings };
}

export function encodeTestBody(value: object): Uint8Array {
  return parseDocument(value, { depthMax: 32, documentIdBytesMax: 7_168, attachmentNameBytesMax: 1_024 }).body;
}

export function documentEdit(id: string, value: object, base?: string, deleted = false): DocumentEdit {
  return { id, base: base as RevisionId | undefined, deleted, body: encodeTestBody(value), attachments: [] };
}

/** A revision that was made elsewhere; `digests` are newest first. */
export function replicatedRevision(
  id: string,
  generation: number,
  digests: readonly string[],
  value: object = {},
  deleted = false,
): ReplicatedRevision {
  return {
    id,
    revision: `${generation}-${digests[0]}` as RevisionId,
    path: { start: generation, ids: digests },
    deleted,
    body: encodeTestBody(value),
    attachments: [],
  };
}

/** Writes one edit, which must succeed. Returns its revision. */
export async function writeDocument(database: Database, id: string, value: object, base?: string): Promise<RevisionId> {
  return writtenRevisionOf((await database.edit([documentEdit(id, value, base)]))[0]);
}

export function writtenRevisionOf(outcome: EditOutcome | undefined): RevisionId {
  if (outcome?.kind !== 'written') throw new Error(`not written: ${outcome?.error.message}`);
  return outcome.revision;
}

/** The body of the winner or of a given revision, as a value; undefined when there is none. */
export function readBodyValue(database: Database, id: string, revision?: string): unknown {
  const outcome = database.read(id, revision === undefined ? {} : { revision: revision as RevisionId });
  return outcome.kind === 'found' ? JSON.parse(new TextDecoder().decode(outcome.document.body)) : undefined;
}

export async function collectBatches<Item>(items: AsyncIterable<readonly Item[]>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const part of items) all.push(...part);
  return all;
}

export async function collectChanges(batches: AsyncIterable<ChangesBatch>): Promise<ChangesBatch> {
  let last: ChangesBatch | undefined;
  const rows: ChangesBatch['rows'][number][] = [];
  for await (const batch of batches) {
    rows.push(...batch.rows);
    last = batch;
  }
  if (last === undefined) throw new Error('a feed yields at least one batch');
  return { ...last, rows };
}
