/**
 * The replicator core against a toy world, under thousands of seeded interleavings: replies in any order, faults, writes and
 * purges at the source meanwhile, documents that the target refuses for a while, crashes of the replicator, crashes that lose
 * what the target had not made durable, and ends that are created again or restored.
 */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  checkpointForTarget,
  compareCheckpoints,
  type ReplicationCheckpoint,
} from '../../src/replication/replicator/core/checkpoint.ts';
import { createReplicationJobCoreState, stepReplicationJob } from '../../src/replication/replicator/core/replicator.ts';
import type {
  ReplicationJobCoreEvent,
  ReplicationJobCoreOptions,
  ReplicationJobCoreState,
  ReplicationJobEffect,
  ReplicationJobEffectResult,
} from '../../src/replication/replicator/core/replicator-model.ts';

const baseOptions: ReplicationJobCoreOptions = {
  continuous: false,
  onlyMissing: false,
  batchRows: 3,
  batchesInFlightMax: 4,
  atWorkMax: { comparing: 1, fetching: 2, writing: 2 },
  checkpointIntervalMs: 20,
  useCheckpoints: true,
  since: undefined,
  backOff: { firstMs: 1, maxMs: 8 },
  retryBackOff: { firstMs: 10, maxMs: 40 },
  failuresMax: undefined,
  formatTime: String,
};

/** Only three such ids fit into a record, so that it often has to count the others. */
const documentIds = Array.from({ length: 30 }, (_, number) => `d${number}`.padEnd(number % 2 === 0 ? 3_000 : 0, '.'));
const checkEveryMs = 50;

function randomFrom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296;
  };
}

type Working = Extract<ReplicationJobEffect, { readonly attempt: number }>;
/** The latest change of a document. Its `revision` is never used twice, but a new source uses its `place` again. */
interface Row {
  readonly id: string;
  readonly place: number;
  readonly revision: number;
}
type Checkpoints = Record<'source' | 'target', ReplicationCheckpoint | undefined>;

/** A source with a feed, a target that may lose what is not committed, and whatever a replicator left behind. */
class World {
  readonly #random: () => number;
  feed: readonly Row[] = [];
  sequence = 0;
  revisions = 0;
  durable = new Set<number>();
  volatile = new Set<number>();
  readonly refused = new Set<string>();
  checkpoints: Checkpoints = { source: undefined, target: undefined };
  /** The checkpoints that the attempt has read or written last. */
  known: Checkpoints = { ...this.checkpoints };
  backup: { readonly durable: Set<number>; readonly checkpoint: ReplicationCheckpoint | undefined } | undefined;
  now = 0;
  sessions = 0;
  sent = 0;
  state: ReplicationJobCoreState;
  pending: Working[] = [];
  wakeAt: number | undefined;
  batches = new Map<number, readonly Row[]>();
  /** Plants a bug between the driver and the core. */
  distort = (event: ReplicationJobCoreEvent) => event;
  options: ReplicationJobCoreOptions;

  constructor(seed: number, options: Partial<ReplicationJobCoreOptions> = {}) {
    this.#random = randomFrom(seed);
    this.options = { ...baseOptions, ...options };
    this.state = createReplicationJobCoreState(this.options, 'session0', 0);
  }

  chance(probability: number): boolean {
    return this.#random() < probability;
  }

  anyId(): string {
    return documentIds[Math.floor(this.#random() * documentIds.length)]!;
  }

  writeToSource(id = this.anyId()): void {
    this.purge(id);
    this.feed = [...this.feed, { id, place: ++this.sequence, revision: ++this.revisions }];
  }

  purge(id: string): void {
    this.feed = this.feed.filter((row) => row.id !== id);
  }

  start(missing?: ReplicationJobCoreState['missing']): void {
    this.pending = [];
    this.wakeAt = undefined;
    this.sessions += 1;
    this.state = createReplicationJobCoreState(this.options, `session${this.sessions}`, this.now, missing);
    this.tell({ kind: 'start', now: this.now });
  }

  createAgain(end: keyof Checkpoints): void {
    this.checkpoints[end] = undefined;
    if (end === 'source') Object.assign(this, { feed: [], sequence: 0 });
    else Object.assign(this, { durable: new Set(), volatile: new Set() });
  }

  backUpTarget(): void {
    this.backup = { durable: new Set(this.durable), checkpoint: this.checkpoints.target };
  }

  /** The core cannot see a restore from a backup that has the latest checkpoint. The driver asks the target for a document. */
  restoreTarget(): void {
    if (this.backup === undefined || this.backup.checkpoint === this.known.target) return;
    Object.assign(this, { durable: new Set(this.backup.durable), volatile: new Set() });
    this.checkpoints.target = this.backup.checkpoint;
  }

  tell(event: ReplicationJobCoreEvent): void {
    const { state, effects } = stepReplicationJob(this.state, this.distort(event));
    this.state = state;
    for (const effect of effects) {
      if (effect.kind === 'abandon') this.pending = [];
      else if (effect.kind === 'tick_after') this.wakeAt = this.now + effect.delayMs;
      else if (effect.kind !== 'end') this.pending.push(effect);
    }
  }

  /** One random thing happens. */
  step(faults: boolean): void {
    this.now += 1;
    if (this.wakeAt !== undefined && this.wakeAt <= this.now) {
      this.wakeAt = undefined;
      this.tell({ kind: 'tick', now: this.now });
    }
    const isChecked = this.options.continuous && this.state.phase.kind === 'running' && this.now % checkEveryMs === 0;
    if (isChecked && (this.#hasChanged('source') || this.#hasChanged('target'))) this.#fail();
    const [effect] = this.pending.splice(Math.floor(this.#random() * this.pending.length), 1);
    if (effect === undefined) return;
    const isCut = faults && this.chance(0.05);
    // The other side may have done what was asked before the answer was lost.
    const result = isCut && this.chance(0.5) ? 'failed' : this.#perform(effect, faults);
    if (isCut || result === 'failed') this.#fail();
    else if (result === 'waits') this.pending.push(effect);
    else this.tell({ ...result, attempt: effect.attempt, now: this.now });
  }

  calm(steps: number): void {
    for (let step = 0; step < steps && this.state.phase.kind !== 'ended'; step++) {
      this.step(false);
      this.checkCheckpoints();
    }
  }

  #hasChanged(end: keyof Checkpoints): boolean {
    return this.checkpoints[end] !== this.known[end];
  }

  #fail(): void {
    const { now, state } = this;
    this.tell({
      kind: 'failed',
      attempt: state.attempt,
      now,
      fault: 'transient',
      reason: 'cut',
      random: this.#random(),
    });
  }

  #perform(effect: Working, faults: boolean): ReplicationJobEffectResult | 'failed' | 'waits' {
    switch (effect.kind) {
      case 'read_checkpoints':
        this.known = { ...this.checkpoints };
        return { kind: 'checkpoints_read', ...this.checkpoints };
      case 'read_changes': {
        const { page, rows } = this.#readFeed(effect);
        if (effect.wait && rows.length === 0) return 'waits';
        this.batches.set(effect.batch, rows);
        return { kind: 'changes_read', batch: effect.batch, ...page, ids: rows.map(({ id }) => id), skipped: [] };
      }
      case 'compare': {
        const lacking = this.batches.get(effect.batch)!.filter((row) => !this.has(row));
        this.batches.set(effect.batch, lacking);
        return { kind: 'compared', batch: effect.batch, revisionsChecked: 0, revisionsMissing: lacking.length };
      }
      case 'fetch':
        return { kind: 'fetched', batch: effect.batch, documentsRead: 1, documentsWritten: 0, skipped: [] };
      case 'write': {
        const skipped = this.#write(this.batches.get(effect.batch)!);
        return { kind: 'written', batch: effect.batch, documentsWritten: 0, skipped };
      }
      case 'retry': {
        const { page, rows } = this.#readFeed(effect);
        const skipped = this.#write(rows.filter((row) => !this.has(row) && (effect.ids?.includes(row.id) ?? true)));
        return { kind: 'retried', ...page, goalReached: Number(page.lastSequence) >= Number(effect.through), skipped };
      }
      case 'commit':
        for (const one of this.volatile) this.durable.add(one);
        this.volatile.clear();
        return { kind: 'committed' };
      case 'write_checkpoint':
        if (this.#hasChanged('target')) return 'failed';
        this.known.target = this.checkpoints.target = checkpointForTarget(effect.checkpoint);
        if (this.#hasChanged('source') || (faults && this.chance(0.2))) return 'failed';
        this.known.source = this.checkpoints.source = effect.checkpoint;
        return { kind: 'checkpoint_written' };
    }
  }

  #readFeed({ limit, since }: { readonly since: string; readonly limit: number }) {
    const all = this.feed.filter(({ place }) => place > Number(since));
    const rows = all.slice(0, limit);
    const lastSequence = String(rows.at(-1)?.place ?? this.sequence);
    const pending = this.chance(0.5) ? all.length - rows.length : undefined;
    return { rows, page: { rows: rows.length, lastSequence, pending, goalReached: false } };
  }

  #write(rows: readonly Row[]) {
    this.sent += rows.length;
    for (const { id, revision } of rows) if (!this.refused.has(id)) this.volatile.add(revision);
    return rows.filter(({ id }) => this.refused.has(id)).map(({ id }) => ({ id, reason: 'refused' }));
  }

  has({ revision }: Row): boolean {
    return this.durable.has(revision) || this.volatile.has(revision);
  }

  /** The law: the checkpoint on which both ends agree passes a document only if it is durable on the target, or recorded as missing. */
  checkCheckpoints(): void {
    const comparison = compareCheckpoints(this.checkpoints.source, this.checkpoints.target);
    if (comparison.kind === 'nothing_shared') return;
    const { missing, sequence } = comparison;
    for (const { id, place, revision } of this.feed) {
      if (place > Number(sequence) || this.durable.has(revision)) continue;
      const mayBeIt = missing !== null && (missing.count > (missing.ids?.length ?? 0) || missing.ids?.includes(id));
      if (!mayBeIt || place <= Number(missing.since))
        throw new Error(`the checkpoint ${sequence} skips the change ${place}`);
    }
  }

  lacking(): readonly string[] {
    return this.feed.filter((row) => !this.has(row)).map(({ id }) => id);
  }
}

function runStorm(world: World): void {
  for (let write = 0; write < 20; write++) world.writeToSource();
  world.start();
  for (let step = 0; step < 400; step++) {
    if (world.chance(0.1)) world.writeToSource();
    if (world.chance(0.01)) world.purge(world.anyId());
    if (world.chance(0.05)) world.refused.add(world.anyId());
    if (world.chance(0.1)) world.refused.delete(world.anyId());
    if (world.chance(0.003)) world.createAgain('target');
    if (world.chance(0.001)) world.createAgain('source');
    if (world.chance(0.01)) world.backUpTarget();
    if (world.chance(0.004)) world.restoreTarget();
    // The target's process is killed: the replicator sees its connections break, here as a start of its own.
    const isTargetKilled = world.chance(0.005);
    if (isTargetKilled) world.volatile.clear();
    if (isTargetKilled || world.chance(0.005) || world.state.phase.kind === 'ended') world.start();
    world.step(true);
    world.checkCheckpoints();
  }
}

/** A one-shot run that began earlier ends with what was there at its start; a new one takes the rest. */
function settle(world: World): void {
  if (!world.options.continuous) world.start();
  world.calm(300);
}

test('whatever fails in whatever order, a checkpoint passes only documents that are durable or recorded, and all arrive in the end', async () => {
  await fc.assert(
    fc.property(fc.integer(), fc.boolean(), (seed, continuous) => {
      const world = new World(seed, { continuous });
      runStorm(world);
      settle(world);
      const lacking = world.lacking();
      const { documents = [], unnamed = 0 } = world.state.missing ?? {};
      expect(lacking.filter((id) => !world.refused.has(id))).toEqual([]);
      expect(documents.filter(({ id }) => !lacking.includes(id))).toEqual([]);
      expect(documents.length + unnamed).toBeGreaterThanOrEqual(lacking.length);
      world.refused.clear();
      settle(world);
      expect([world.lacking(), world.state.missing]).toEqual([[], undefined]);
      expect(world.state.phase.kind).toBe(continuous ? 'running' : 'ended');
    }),
    { numRuns: 200 },
  );
});

function calmWorld(options: Partial<ReplicationJobCoreOptions>, refused: readonly string[] = []): World {
  const world = new World(1, options);
  for (const id of ['a', 'b', 'c', 'd', 'e', ...refused]) world.writeToSource(id);
  for (const id of refused) world.refused.add(id);
  world.start();
  world.calm(200);
  return world;
}

test('a calm continuous replication saves its last place although nothing more happens, and then has no timer', () => {
  const { checkpoints, sequence, wakeAt } = calmWorld({ continuous: true });
  expect(checkpoints.source?.source_last_seq).toBe(String(sequence));
  expect(checkpoints.target).toEqual(checkpoints.source);
  expect(wakeAt).toBeUndefined();
});

test('a refused document is sent at growing intervals, and at once by a new session', () => {
  const world = calmWorld({ continuous: true, retryBackOff: { firstMs: 100, maxMs: 100_000 } }, ['photo']);
  world.calm(6_500);
  expect(world.sent).toBe(6 + 6);
  world.refused.clear();
  world.start();
  world.calm(10);
  expect([world.lacking(), world.state.missing]).toEqual([[], undefined]);
});

test('the remainder of a completed replication copies only its missing documents, in their latest revisions', () => {
  const world = calmWorld({}, ['photo', 'video']);
  world.options = { ...world.options, onlyMissing: true, useCheckpoints: false };
  world.start(world.state.missing);
  world.calm(100);
  expect(world.state).toMatchObject({ phase: { kind: 'running' }, missing: { documents: { length: 2 } } });
  for (const id of ['later', 'photo']) world.writeToSource(id);
  world.refused.clear();
  world.calm(100);
  expect([world.lacking(), world.state.phase.kind]).toEqual([['later'], 'ended']);
});

test('100,000 refused documents leave a small checkpoint, and all arrive later', () => {
  const world = new World(1, { batchRows: 5_000 });
  world.feed = Array.from({ length: 100_000 }, (_, at) => ({ id: `document-${at}`, place: at + 1, revision: at }));
  world.sequence = 100_000;
  for (const { id } of world.feed) world.refused.add(id);
  const run = () => {
    world.start();
    while (world.state.phase.kind !== 'ended') world.step(false);
  };
  run();
  expect(world.checkpoints.source?.history[0]?.missing_documents).toMatchObject({
    count: 100_000,
    ids: { length: 100 },
  });
  expect(JSON.stringify(world.checkpoints.source).length).toBeLessThan(2_500);
  expect(JSON.stringify(world.checkpoints.target)).not.toContain('document-');
  world.refused.clear();
  run();
  expect([world.lacking(), world.state.missing]).toEqual([[], undefined]);
});

test('after a checkpoint of 0.4.0 that counts skipped documents, everything is compared once more', () => {
  const world = calmWorld({}, ['photo']);
  settle(world);
  const { history } = world.checkpoints.source!;
  const old = history.map(({ missing_documents: _, ...entry }) => ({ ...entry, doc_write_failures: 0 }));
  const checkpoint = {
    ...world.checkpoints.source!,
    history: [
      { ...old[0]!, session_id: 'newer' },
      { ...old[0]!, doc_write_failures: 1 },
    ],
  };
  world.checkpoints = { source: checkpoint, target: checkpoint };
  world.refused.clear();
  settle(world);
  expect(world.lacking()).toEqual([]);
  expect(compareCheckpoints(world.checkpoints.source, world.checkpoints.target)).toMatchObject({ missing: null });
});

test('the checker sees a target that lost what it had called durable', () => {
  const world = calmWorld({});
  world.durable.clear();
  expect(() => world.checkCheckpoints()).toThrow('skips');
});

test.each(['written', 'retried'])(
  'the checker sees a core that is not told of documents that were skipped when %s',
  (kind) => {
    expect(() => {
      for (let seed = 0; seed < 20; seed++) {
        const world = new World(seed, { continuous: true });
        world.distort = (event) => (event.kind === kind ? { ...event, skipped: [] } : event);
        runStorm(world);
      }
    }).toThrow('skips');
  },
);
