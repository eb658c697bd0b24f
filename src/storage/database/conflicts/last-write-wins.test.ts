/** The law of `last-write-wins` on real databases, against a model that knows only the edits: when each was made, and from which. */

import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { knownDefect } from '../../../../test/support/known-defect.ts';
import {
  replicatedRevision as arrivalOf,
  documentEdit,
  encodeTestBody,
  openLeaderlessDatabase,
  openTestDatabases,
} from '../../../../test/support/memory-database.ts';
import { deriveRevisionId, generationOf, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { backdateHlcStamp } from '../../../core/document/hlc-stamp.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { Database } from '../database.ts';
import type { DocumentEdit, ReplicatedRevision } from '../model.ts';
import { BackgroundConflictResolver } from './background-resolver.ts';

interface ModelEdit {
  /** Its place among the edits, which is also its content. */
  readonly number: number;
  readonly base: number | undefined;
  readonly deleted: boolean;
  /** False for PouchDB's edits, and for a deletion whose author saw another side. */
  readonly isTimed: boolean;
  /** The edits of nodes that had reached the node which made it. */
  readonly seen: readonly number[];
}

/** The sides that must be there, and those that may: a client without a clock can replace the latest edit, but not win for it. */
function lawfulSides(edits: readonly ModelEdit[]) {
  const isReplaced = ({ number }: ModelEdit) => edits.some(({ base }) => base === number);
  const timed = edits.filter(({ isTimed }) => isTimed);
  const latest = timed.at(-1)!;
  const live = (some: readonly ModelEdit[]) => some.filter(({ deleted }) => !deleted).map(({ number }) => number);
  const must = live(edits.filter((each) => (each === latest || !each.isTimed) && !isReplaced(each)));
  return { must, oneOf: isReplaced(latest) ? live(timed) : [] };
}

/**
 * The edits that may stay where nodes made all of them. An edit may count with the time of a retry, its own or that of an edit which its
 * node had seen. But a retry does not win against what was made from it.
 * @param retries for each retried edit, the number of edits that had been made by its last attempt
 */
function lawfulWinners(edits: readonly ModelEdit[], retries: ReadonlyMap<number, number>): readonly ModelEdit[] {
  const lineageOf = (edit: ModelEdit): ModelEdit[] => [
    edit,
    ...(edit.base === undefined ? [] : lineageOf(edits[edit.base]!)),
  ];
  const mayCountAfter = (edit: ModelEdit, { number }: ModelEdit) =>
    [edit.number, ...edit.seen].some((each) => (retries.get(each) ?? each) > number);
  const latest = edits.at(-1)!;
  const rivals = edits.filter((edit) => mayCountAfter(edit, latest));
  return rivals.every((edit) => lineageOf(latest).includes(edit)) ? [latest] : [latest, ...rivals];
}

function leavesOf(database: Database): ReplicatedRevision[] {
  return database.readOpenRevisions('plan', 'all', { path: true }).flatMap((leaf) => {
    if (leaf.kind === 'missing') return [];
    const { body, deleted, id, parents, path, revision, stamp } = leaf.document;
    return [{ id, revision, path: path!, deleted, body, parents, stamp, attachments: [] }];
  });
}

const sidesOf = (leaves: readonly ReplicatedRevision[]) => leaves.filter(({ deleted }) => !deleted);
const numberOf = ({ body }: ReplicatedRevision): number => JSON.parse(new TextDecoder().decode(body)).number;

class Replicas {
  readonly edits: ModelEdit[] = [];
  readonly nodes: Database[] = [];
  readonly retries = new Map<number, number>();
  nowMs = 1_800_000_000_000;
  /** The requests to nodes, by the number of their edit, each with the time at which it was sent. */
  readonly #requests = new Map<number, DocumentEdit>();
  readonly #heard = new Map<Database, readonly number[]>();
  /** What each client has pulled, and its edit of that while it is away. */
  readonly #clients = new Map<number, { leaves: ReplicatedRevision[]; made?: ReplicatedRevision; ms?: number }>();

  async open(count: number, isLeaderless: boolean): Promise<void> {
    const clock = { ...systemClock, now: () => this.nowMs };
    for (let at = 0; at < count; at += 1) {
      if (isLeaderless) this.nodes.push(await openLeaderlessDatabase({ clock, resolver: 'last-write-wins' }));
      else {
        this.nodes.push(await (await openTestDatabases(undefined, clock, undefined, `n${at}`)).create('notes'));
        await this.nodes[at]!.setResolver('last-write-wins');
      }
    }
  }

  /** Notes an edit of one of these leaves, and gives its base and content. */
  #choose(
    leaves: readonly ReplicatedRevision[],
    planned: PlannedWrite,
    hasClock: boolean,
    seen: readonly number[] = [],
  ) {
    const sides = sidesOf(leaves);
    const side = sides[planned.side % sides.length];
    const deleted = planned.deleted && side !== undefined;
    const number = this.edits.length;
    const isTimed = hasClock && !(deleted && sides.length > 1);
    const base = side ?? leaves[0];
    this.edits.push({ number, base: base && numberOf(base), deleted, isTimed, seen });
    return { base, deleted, isTimed, content: { number } };
  }

  async write(node: Database, planned: PlannedWrite): Promise<void> {
    const { base, content, deleted } = this.#choose(leavesOf(node), planned, true, this.#heard.get(node));
    this.#hear(node, [content.number]);
    const named = base?.deleted === false ? base.revision : undefined;
    const request = { ...documentEdit('plan', content, named, deleted), idempotencyKey: `edit ${content.number}` };
    this.#requests.set(content.number, { ...request, firstAttemptMs: this.nowMs });
    expect(await node.edit([request])).toMatchObject([{ kind: 'written' }]);
  }

  /**
   * Sends a request again to a node that has not heard of it, if there is one that the node can take. The model knows nothing of a
   * retry that tells its age, so that must change no outcome.
   */
  async retry(node: Database, choice: number, tellsAge = false): Promise<void> {
    const sides = sidesOf(leavesOf(node)).map(({ revision }) => revision);
    const possible = [...this.#requests].filter(([, { base }]) => base !== undefined && sides.includes(base));
    if (possible.length === 0) return;
    const [number, request] = possible[choice % possible.length]!;
    const sent = tellsAge ? request : { ...request, firstAttemptMs: undefined };
    expect(await node.edit([sent])).toMatchObject([{ kind: 'written' }]);
    if (!tellsAge) this.retries.set(number, this.edits.length);
    this.#hear(node, [number]);
  }

  #hear(node: Database, edits: readonly number[] = []): void {
    this.#heard.set(node, [...new Set([...(this.#heard.get(node) ?? []), ...edits])]);
  }

  /** Saves an edit again that has a time. The model knows nothing of that, so it must change no outcome. */
  async saveUnchanged(node: Database): Promise<void> {
    const [side, ...others] = sidesOf(leavesOf(node));
    if (side === undefined || others.length > 0 || !this.edits[numberOf(side)]!.isTimed) return;
    const save = documentEdit('plan', { number: numberOf(side) }, side.revision);
    expect(await node.edit([save])).toMatchObject([{ kind: 'written' }]);
  }

  /** A client pulls at one visit, edits before the next one, and pushes then. */
  async visit(client: number, node: Database, planned: PlannedWrite, hasClock: boolean): Promise<void> {
    const { leaves, made, ms } = this.#clients.get(client) ?? {};
    if (made !== undefined) return this.#push(client, node, made, ms);
    if (leaves === undefined || leaves.length === 0) return void this.#clients.set(client, { leaves: leavesOf(node) });
    const { base, content, deleted, isTimed } = this.#choose(leaves, planned, hasClock);
    const body = encodeTestBody(content);
    const revision = deriveRevisionId(
      { parents: [base!.revision], deleted, body, attachmentDigests: [] },
      sha256Digest128,
    );
    const path = { start: generationOf(revision), ids: [revisionDigestOf(revision), ...base!.path.ids] };
    const own = { id: 'plan', revision, path, deleted, body, attachments: [], from: { user: undefined } };
    this.#clients.set(client, { leaves, made: own, ...(isTimed && { ms: this.nowMs }) });
  }

  async #push(client: number, node: Database, made: ReplicatedRevision, ms: number | undefined): Promise<void> {
    const stamp = { ms: this.nowMs, counter: 0, node: '>n0' };
    await node.insert([ms === undefined ? made : { ...made, stamp, ageMs: this.nowMs - ms }]);
    this.#clients.delete(client);
  }

  /** All leaves are read before any is written, so merges cross. */
  async copy(links: readonly (readonly [from: number, to: number])[], hasStamps = true): Promise<void> {
    const told = links.map(([from, to]) => ({
      leaves: leavesOf(this.node(from)),
      heard: this.#heard.get(this.node(from)),
      to: this.node(to),
    }));
    const bare = ({ parents, stamp, ...rest }: ReplicatedRevision) => ({ ...rest, from: { user: undefined } });
    for (const { heard, leaves, to } of told) {
      this.#hear(to, heard);
      const named = new Map([['plan', leaves.map(({ revision }) => revision)]]);
      const missing = to.revisionsDifference(named).get('plan')?.missing ?? [];
      const wanted = leaves.filter(({ revision }) => missing.includes(revision));
      await to.insert(hasStamps ? wanted : wanted.map(bare));
    }
    await this.idle();
  }

  async idle(): Promise<void> {
    for (const node of this.nodes) await node.whenConflictsResolved();
  }

  /** Brings the edits of all clients, and copies until nothing changes. */
  async meet(copyAround: () => Promise<void>): Promise<void> {
    for (const [client, { made, ms }] of this.#clients) if (made) await this.#push(client, this.node(client), made, ms);
    const places = () => this.nodes.map(({ place: nodeIndex }) => nodeIndex).join();
    for (let round = 0, before = ''; before !== places(); round += 1) {
      expect(round, 'rounds of merges').toBeLessThan(30);
      before = places();
      await copyAround();
    }
  }

  node(at: number): Database {
    return this.nodes[at % this.nodes.length]!;
  }
}

interface PlannedWrite {
  readonly side: number;
  readonly deleted: boolean;
}

const nodeIndex = fc.nat(5);
const planned = fc.record({ side: fc.nat(2), deleted: fc.nat(3).map((number) => number === 0) });
const writeStep = fc.record({ kind: fc.constant('write' as const), node: nodeIndex, planned });
const copyStep = fc.record({
  kind: fc.constant('copy' as const),
  links: fc.array(fc.tuple(nodeIndex, nodeIndex), { maxLength: 4 }),
});
const compactStep = fc.record({ kind: fc.constant('compact' as const), node: nodeIndex });
const retryStep = fc.record({ kind: fc.constant('retry' as const), node: nodeIndex, choice: fc.nat(2) });
const saveStep = fc.record({ kind: fc.constant('save' as const), node: nodeIndex });
const steps = (clients: readonly number[]) =>
  fc.array(
    fc.oneof(
      writeStep,
      saveStep,
      {
        weight: 3,
        arbitrary: fc.record({
          kind: fc.constant('visit' as const),
          node: nodeIndex,
          planned,
          client: fc.constantFrom(...clients),
        }),
      },
      copyStep,
      compactStep,
    ),
    { maxLength: 40, size: 'max' },
  );
/** Retries come last, so that their times are later than those of all edits, and the sides meet in any order. */
const stepsWithRetries = fc
  .tuple(
    fc.array(fc.oneof({ weight: 6, arbitrary: writeStep }, copyStep, retryStep), { minLength: 3, maxLength: 8 }),
    fc.array(retryStep, { minLength: 2, maxLength: 4 }),
    fc.array(fc.oneof({ weight: 4, arbitrary: copyStep }, compactStep), { minLength: 2, maxLength: 8 }),
  )
  .map((phases) => phases.flat());
const datedRetryStep = retryStep.map((step) => ({ ...step, kind: 'dated retry' as const }));
const stepsWithDatedRetries = fc
  .tuple(
    fc.array(fc.oneof({ weight: 6, arbitrary: writeStep }, copyStep, datedRetryStep), { minLength: 3, maxLength: 8 }),
    fc.array(fc.oneof({ weight: 3, arbitrary: datedRetryStep }, saveStep, copyStep, compactStep), {
      minLength: 4,
      maxLength: 12,
    }),
  )
  .map((phases) => phases.flat());
type Generated<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never;
type Steps = Generated<ReturnType<typeof steps> | typeof stepsWithRetries | typeof stepsWithDatedRetries>;

/** Clients with these numbers are devices. The others are like PouchDB. */
const devices = [0, 1, 2];
const numRuns = 25;

async function play(replicas: Replicas, story: Steps, hasStamps = true): Promise<void> {
  await replicas.write(replicas.node(0), { side: 0, deleted: false });
  await replicas.copy(replicas.nodes.map((_, at) => [0, at]));
  for (const step of story) {
    replicas.nowMs += 100_000;
    if (step.kind === 'copy') await replicas.copy(step.links, hasStamps);
    else if (step.kind === 'write') await replicas.write(replicas.node(step.node), step.planned);
    else if (step.kind === 'retry') await replicas.retry(replicas.node(step.node), step.choice);
    else if (step.kind === 'dated retry') await replicas.retry(replicas.node(step.node), step.choice, true);
    else if (step.kind === 'save') await replicas.saveUnchanged(replicas.node(step.node));
    else if (step.kind === 'visit')
      await replicas.visit(step.client, replicas.node(step.node), step.planned, devices.includes(step.client));
    else {
      replicas.node(step.node).compact();
      (await replicas.node(step.node).holdCompaction())();
    }
    await replicas.idle();
  }
}

function expectEqualNodes({ nodes }: Replicas): void {
  expect(
    new Set(
      nodes.map((node) =>
        sidesOf(leavesOf(node))
          .map(({ revision }) => revision)
          .join(),
      ),
    ).size,
  ).toBe(1);
}

describe.each(['multi-leader', 'leaderless'])('the replicas of a %s database', (strategy) => {
  async function afterStory(count: number, story: Steps) {
    const replicas = new Replicas();
    await replicas.open(count, strategy === 'leaderless');
    await play(replicas, story);
    await replicas.meet(async () => {
      if (strategy === 'multi-leader') return replicas.copy(replicas.nodes.map((_, at) => [at, at + 1]));
      for (let at = 0; at < count; at += 1)
        await replicas.copy([
          [at, at + 1],
          [at + 1, at],
        ]);
    });
    expectEqualNodes(replicas);
    return { replicas, sides: sidesOf(leavesOf(replicas.node(0))).map(numberOf) };
  }

  it.each([
    ['show the latest edit of nodes and devices, and no other', devices],
    ['keep every edit of PouchDB beside it', [0, 1, 3, 4]],
  ])('%s', async (_, clients) => {
    await fc.assert(
      fc.property(fc.integer({ min: 2, max: 6 }), steps(clients), async (count, story) => {
        const { replicas, sides } = await afterStory(count, story);
        const { must, oneOf } = lawfulSides(replicas.edits);
        const spare = sides.find((number) => oneOf.includes(number));
        expect(sides.filter((number) => number !== spare).sort((a, b) => a - b)).toEqual(must);
      }),
      { numRuns },
    );
  });

  it('show the latest edit after any retries that tell their age', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 3, max: 6 }), stepsWithDatedRetries, async (count, story) => {
        const { replicas, sides } = await afterStory(count, story);
        const { deleted, number } = replicas.edits.at(-1)!;
        expect(sides).toEqual(deleted ? [] : [number]);
      }),
      { numRuns: 4 * numRuns },
    );
  });

  it('let no retry without an age replace the edits that were made from it', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 3, max: 6 }), stepsWithRetries, async (count, story) => {
        const { replicas, sides } = await afterStory(count, story);
        const winners = lawfulWinners(replicas.edits, replicas.retries);
        expect(winners.map(({ deleted, number }) => (deleted ? [] : [number]))).toContainEqual(sides);
      }),
      { numRuns: 4 * numRuns },
    );
  });
});

it('clusters that replicate with each other come to an end, and keep the latest edit', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 2, max: 3 }), steps([0, 1, 3]), async (count, story) => {
      const replicas = new Replicas();
      await replicas.open(count, false);
      await play(replicas, story, false);
      await replicas.meet(() =>
        replicas.copy(
          replicas.nodes.map((_, at) => [at, at + 1]),
          false,
        ),
      );
      expectEqualNodes(replicas);
      const sides = sidesOf(leavesOf(replicas.node(0))).map(numberOf);
      expect(sides).toEqual(expect.arrayContaining(lawfulSides(replicas.edits).must));
    }),
    { numRuns },
  );
});

it('replicas agree when one revision has reached them with two stamps', async () => {
  const replicas = new Replicas();
  await replicas.open(3, false);
  await play(replicas, []);
  const [root] = leavesOf(replicas.node(0));
  for (const [at, number] of [1, 2, 1].entries()) {
    replicas.nowMs += 1_000;
    await replicas.node(at).edit([documentEdit('plan', { number }, root!.revision)]);
  }
  await replicas.copy([
    [1, 0],
    [1, 2],
  ]);
  expect([0, 2].map((at) => sidesOf(leavesOf(replicas.node(at))).map(numberOf))).toEqual([[2], [1]]);
  await replicas.meet(() =>
    replicas.copy([
      [0, 1],
      [1, 2],
      [2, 0],
    ]),
  );
  expectEqualNodes(replicas);
  expect(sidesOf(leavesOf(replicas.node(0))).map(numberOf)).toEqual([1]);
});

/** Leaders that have the first edit, and a way to make further ones, each a second after the last. */
async function openStory(count: number) {
  const replicas = new Replicas();
  await replicas.open(count, false);
  await play(replicas, []);
  function write(at: number) {
    replicas.nowMs += 1_000;
    return replicas.write(replicas.node(at), { side: 0, deleted: false });
  }
  return { replicas, write };
}

const bothWays = [
  [0, 1],
  [1, 0],
] as const;

describe('an edit that was retried without its age, and that a second node has merged', () => {
  /** Node 3 makes the edit 1, and node 0 the edit 2. After the steps, node 1 takes the retry of 2, and merges it with 1. */
  async function afterRetry(...steps: readonly (number | readonly [from: number, to: number])[]) {
    const { replicas, write } = await openStory(4);
    for (const step of [3, 0, ...steps]) await (typeof step === 'number' ? write(step) : replicas.copy([step]));
    replicas.nowMs += 1_000;
    await replicas.retry(replicas.node(1), 1);
    await replicas.copy([[3, 1]]);
    expect(sidesOf(leavesOf(replicas.node(1))).map(numberOf)).toEqual([2]);
    return replicas;
  }

  it('loses to the edit that was made from it', async () => {
    const replicas = await afterRetry(0);
    await replicas.meet(() => replicas.copy(bothWays));
    expect(sidesOf(leavesOf(replicas.node(0))).map(numberOf)).toEqual([3]);
  });

  it('loses to an edit of the merge in which its first attempt has lost', async () => {
    const replicas = await afterRetry(2, [2, 0], 0);
    await replicas.meet(() => replicas.copy(bothWays));
    expect(sidesOf(leavesOf(replicas.node(0))).map(numberOf)).toEqual([4]);
  });

  it('does not return after the edit that was made from it has lost to a concurrent one', async () => {
    const replicas = await afterRetry(0, 2, [2, 0]);
    await replicas.meet(() => replicas.copy(bothWays));
    const left = sidesOf(leavesOf(replicas.node(0))).map(numberOf);
    knownDefect(() => expect(left).toEqual([4]));
  });

  it('does not win by a save that changes nothing', async () => {
    const replicas = await afterRetry(0);
    await replicas.saveUnchanged(replicas.node(1));
    await replicas.meet(() => replicas.copy(bothWays));
    const left = sidesOf(leavesOf(replicas.node(0))).map(numberOf);
    knownDefect(() => expect(left).toEqual([3]));
  });

  it('does not send a ring of nodes round it, that edit, and a concurrent one between them', async () => {
    const replicas = await afterRetry(0, 2);
    await replicas.meet(() => replicas.copy([0, 1, 2].map((at) => [at, (at + 1) % 3])));
    expect([0, 1, 2].map((at) => sidesOf(leavesOf(replicas.node(at))).map(numberOf))).toEqual([[3], [3], [3]]);
  });
});

describe('a merge whose edit has a child that is not later, beside an old deletion', () => {
  /** Gives the node with the merge, and a client's revision that is made from the merge's edit. */
  async function afterMerge(number: number) {
    const { replicas, write } = await openStory(3);
    replicas.nowMs += 1_000;
    await replicas.write(replicas.node(1), { side: 0, deleted: true });
    for (const at of [2, 0]) await write(at);
    const [node, { path }] = [replicas.node(0), leavesOf(replicas.node(0))[0]!];
    for (const at of [2, 1]) await replicas.copy([[at, 0]]);
    const child = { ...arrivalOf('plan', 3, ['f'.repeat(32), ...path.ids], { number }), from: { user: undefined } };
    return { child, node, replicas };
  }

  it("stays when a person deletes PouchDB's side of the conflict", async () => {
    const { child, node, replicas } = await afterMerge(4);
    await node.insert([child]);
    await node.edit([documentEdit('plan', {}, child.revision, true)]);
    await replicas.idle();
    expect(sidesOf(leavesOf(node)).map(numberOf)).toEqual([3]);
  });

  it.each([
    ['its edit', 3],
    ["PouchDB's discarded edit of that", 4],
  ])('stays with its time when a device saves %s unchanged after a compaction', async (_, number) => {
    const { child, node, replicas } = await afterMerge(number);
    const [{ stamp }] = leavesOf(node) as [ReplicatedRevision];
    node.compact();
    (await node.holdCompaction())();
    await node.insert([{ ...child, stamp: { ms: replicas.nowMs, counter: 0, node: '>n0' }, ageMs: 1e12 }]);
    await replicas.idle();
    expect(sidesOf(leavesOf(node)).map((side) => [numberOf(side), side.stamp])).toEqual([[3, stamp]]);
  });
});

it.each([true, false])(
  'a merge has the id that 0.5.0 gives it only while a peer runs that: %s',
  async (hasOlderPeer) => {
    const databases = await openTestDatabases();
    databases.mergeLikeOlderPeersWhile(() => hasOlderPeer);
    const database = await databases.create('notes');
    await database.setResolver('last-write-wins');
    const stampAt = (ms: number) => ({ ms, counter: 0, node: 'n2' });
    await database.insert(
      [1, 2].map((ms) => ({ ...arrivalOf('plan', 1, [`${ms}`.repeat(32)], { ms }), stamp: stampAt(ms) })),
    );
    await database.whenConflictsResolved();
    const [merge, ...others] = sidesOf(leavesOf(database));
    expect([merge!.stamp, others]).toEqual([stampAt(2), []]);
    const plain = deriveRevisionId({ ...merge!, parents: merge!.parents!, attachmentDigests: [] }, sha256Digest128);
    expect(merge!.revision === plain).toBe(hasOlderPeer);
  },
);

describe('a deletion during a merge', () => {
  /** Each of three nodes makes an edit. The first two can then merge theirs with the latest one, into merges of equal content. */
  async function afterThreeEdits() {
    const { replicas, write } = await openStory(3);
    for (const at of [0, 1, 2]) await write(at);
    await replicas.copy([[2, 1]]);
    const [node, other] = [replicas.node(0), replicas.node(1)];
    async function insertUnresolved(from: Database) {
      const busy = vi.spyOn(BackgroundConflictResolver.prototype, 'wake').mockReturnValue();
      await node.insert(leavesOf(from));
      busy.mockRestore();
      expect(sidesOf(leavesOf(node))).toHaveLength(2);
    }
    async function remove(side: ReplicatedRevision | undefined) {
      replicas.nowMs += 1_000;
      expect(await node.edit([documentEdit('plan', {}, side!.revision, true)])).toMatchObject([{ kind: 'written' }]);
    }
    async function finalSides() {
      await replicas.meet(() => replicas.copy(bothWays));
      return sidesOf(leavesOf(node)).map(numberOf);
    }
    return { finalSides, insertUnresolved, node, other, remove, replicas };
  }

  it.each([
    { side: 'winning', at: 0, left: [] },
    { side: 'losing', at: 1, left: [3] },
  ])('leaves $left when it names the $side one of two equal merges', async ({ at, left }) => {
    const { finalSides, insertUnresolved, node, other, remove, replicas } = await afterThreeEdits();
    await replicas.copy([[2, 0]]);
    await insertUnresolved(other);
    await remove(sidesOf(leavesOf(node))[at]);
    expect(await finalSides()).toEqual(left);
  });

  it.each(['all sides', 'the latest side'])('does not let the content return when it ends %s', async (ended) => {
    const { finalSides, insertUnresolved, node, remove, replicas } = await afterThreeEdits();
    await insertUnresolved(replicas.node(2));
    const sides = sidesOf(leavesOf(node)).filter((side) => ended === 'all sides' || numberOf(side) === 3);
    const busy = vi.spyOn(BackgroundConflictResolver.prototype, 'wake').mockReturnValue();
    for (const side of sides) await remove(side);
    busy.mockRestore();
    const left = await finalSides();
    if (ended === 'all sides') expect(left).toEqual([]);
    else knownDefect(() => expect(left).not.toContain(3));
  });

  it('ends an equal merge that arrives after a switch to `merge`', async () => {
    const { finalSides, node, other, remove, replicas } = await afterThreeEdits();
    await replicas.copy([[2, 0]]);
    await remove(sidesOf(leavesOf(node))[0]);
    for (const each of [node, other]) await each.setResolver('merge');
    const left = await finalSides();
    knownDefect(() => expect(left).toEqual([]));
  });
});

it('deletes a merge whose sides were deleted at a node that had no rule yet', async () => {
  const replicas = new Replicas();
  await replicas.open(2, false);
  for (const node of replicas.nodes) await node.setResolver('keep');
  await play(replicas, []);
  const [root] = leavesOf(replicas.node(0));
  for (const [at, node] of replicas.nodes.entries())
    await node.edit([documentEdit('plan', { number: 0, [`field${at}`]: 1 }, root!.revision)]);
  await replicas.copy(bothWays);
  await replicas.node(1).setResolver('merge');
  await replicas.idle();
  expect(sidesOf(leavesOf(replicas.node(1)))).toHaveLength(1);
  await replicas
    .node(0)
    .edit(leavesOf(replicas.node(0)).map(({ revision }) => documentEdit('plan', {}, revision, true)));
  await replicas.node(0).setResolver('merge');
  await replicas.meet(() => replicas.copy(bothWays));
  expect(replicas.nodes.flatMap((node) => sidesOf(leavesOf(node)))).toEqual([]);
});

describe('the time of a retry that tells its age', () => {
  const createdMs = 1_800_000_000_000;

  it.each([
    ['is that of its first attempt', 3_000, false, { ms: createdMs + 3_000, counter: 0, node: 'n0' }],
    ['is after that of its parent', -3_000, false, { ms: createdMs, counter: 1, node: 'n0' }],
    ['is after a parent that seems far later', -61_000, false, { ms: createdMs, counter: 1, node: 'n0' }],
    ['is now if it would be in the future', 10_000, false, { ms: createdMs + 9_000, counter: 0, node: 'n0' }],
    ['does not age its tombstone', 3_000, true, { ms: createdMs + 3_000, node: `n0#document@${createdMs + 9_000}` }],
  ])('%s', async (_, sinceCreationMs, deleted, stamp) => {
    const { replicas } = await openStory(1);
    const [node, firstAttemptMs] = [replicas.node(0), createdMs + sinceCreationMs];
    replicas.nowMs += 9_000;
    await node.edit([{ ...documentEdit('plan', {}, leavesOf(node)[0]!.revision, deleted), firstAttemptMs }]);
    expect(leavesOf(node)).toMatchObject([{ stamp }]);
  });

  it('refuses a creation unless it is after all deletions', async () => {
    const { replicas, write } = await openStory(2);
    await write(0);
    // The earlier tombstone has the longer history, so it becomes the parent.
    for (const node of replicas.nodes) {
      replicas.nowMs += 1_000;
      await replicas.write(node, { side: 0, deleted: true });
    }
    await replicas.copy(bothWays);
    const create = (firstAttemptMs: number) =>
      replicas.node(0).edit([{ ...documentEdit('plan', { number: 9 }), firstAttemptMs }]);
    const deletedAtMs = replicas.nowMs;
    replicas.nowMs += 1_000;
    expect(await create(deletedAtMs - 500)).toMatchObject([{ error: { code: 'conflict' } }]);
    expect(await create(deletedAtMs + 500)).toMatchObject([{ kind: 'written' }]);
    await replicas.idle();
    expect(sidesOf(leavesOf(replicas.node(0))).map(numberOf)).toEqual([9]);
  });
});

describe("the time of a device's edit", () => {
  const arrival = { ms: 1_000_000, counter: 0, node: '>n1/ann' };

  it.each([
    ['is counted back from its arrival', 300, { ms: 999_700, counter: 0, node: 'n1/ann' }],
    ['is after that of its parent', 510_000, { ms: 500_000, counter: 1, node: 'n1/ann' }],
    ['is unknown if it would be long before that of its parent', 600_000, arrival],
    ['is unknown if it would be in the future', -1, arrival],
  ])('%s', async (_, ageMs, stamp) => {
    const replicas = new Replicas();
    await replicas.open(1, false);
    replicas.nowMs = 500_000;
    await play(replicas, []);
    const [root] = leavesOf(replicas.node(0));
    const made = arrivalOf('plan', 3, ['c'.repeat(32), 'b'.repeat(32), ...root!.path.ids], {});
    await replicas.node(0).insert([{ ...made, stamp: arrival, ageMs }]);
    expect(leavesOf(replicas.node(0))).toMatchObject([{ stamp }]);
  });

  it('does not make its tombstone old enough to be forgotten', async () => {
    const database = await openLeaderlessDatabase({ resolver: 'last-write-wins' });
    const stamp = backdateHlcStamp(arrival, { ageMs: 900_000, deleted: true }, []);
    await database.insert([{ ...arrivalOf('plan', 1, ['a'.repeat(32)], {}, true), stamp }]);
    const { dead } = await database.leaderless!.tombstones({ after: 0, through: 1, limit: 1 });
    expect([stamp.ms, dead[0]?.deletedAtMs]).toEqual([100_000, arrival.ms]);
  });
});
