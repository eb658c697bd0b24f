import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import { generationOf, type RevisionId } from '../graph/revision.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';

const numRuns = sizeOfRun(20, 1_000);
/** Shrinking a story takes a quarter of an hour, in which the run seems to hang. */
const endOnFailure = true;
/** The manual's limit: further sides keep their contested values, but receive no changes of other fields. */
const updatedSidesMax = 8;

/** The model: a replica is the set of writes that it has heard of. A write names those of its field that its author had seen. */
interface Write {
  /** The same edit of the same revision is one write, wherever it is made. */
  readonly revision: RevisionId;
  readonly path: string;
  readonly value: string;
  readonly seen: ReadonlySet<RevisionId>;
}
type Writes = ReadonlySet<Write>;

const places = ['a', 'b', 'c', 'o', 'o.x', 'o.y', 'o.p', 'o.p.z', '_attachments.photo', '_attachments.scan'];

function valueAt(document: unknown, path: string): unknown {
  return path.split('.').reduce((value, name) => (isJsonObject(value) ? value[name] : undefined), document);
}

const nameOf = (value: unknown) => (isJsonObject(value) ? 'object' : (JSON.stringify(value) ?? 'missing'));
const isInside = (path: string, object: string) => path.startsWith(`${object}.`);

function liveWrites(known: Writes, path: string): Write[] {
  const all = [...known].filter((write) => write.path === path);
  return all.filter((write) => !all.some(({ seen }) => seen.has(write.revision)));
}

/** The law. */
function valuesOf(known: Writes, path: string): string[] {
  const values = liveWrites(known, path).map(({ value }) => value);
  return values.length === 0 ? ['missing'] : [...new Set(values)].sort();
}

/** A person sees only one side's value of a contested field, unless he resolves the conflict. */
function writesOf(known: Writes, before: JsonObject, after: JsonObject, resolves = false): Omit<Write, 'revision'>[] {
  const differs = (path: string) =>
    resolves
      ? valuesOf(known, path).join() !== nameOf(valueAt(after, path))
      : nameOf(valueAt(before, path)) !== nameOf(valueAt(after, path));
  return places
    .filter((path) => places.some((each) => (each === path || isInside(each, path)) && differs(each)))
    .map((path) => {
      const shown = nameOf(valueAt(before, path));
      const hidden = resolves ? [] : liveWrites(known, path).filter(({ value }) => value !== shown);
      const seen = [...known].filter((write) => write.path === path && !hidden.includes(write));
      return { path, value: nameOf(valueAt(after, path)), seen: new Set(seen.map(({ revision }) => revision)) };
    });
}

function expectLaw({ sides }: MergingTestReplica, known: Writes): void {
  const judged = places
    .filter((path) => !places.some((object) => isInside(path, object) && valuesOf(known, object).join() !== 'object'))
    .map((path) => ({ path, values: valuesOf(known, path) }));
  const needed = judged.reduce((sum, { values }) => sum + values.length - 1, 1);
  for (const { path, values } of judged) {
    const all = sides.map((side) => nameOf(valueAt(side, path)));
    const shown = [...new Set(all.filter((value, rank) => rank < updatedSidesMax || values.includes(value)))].sort();
    const lawful = shown.filter((value) => values.includes(value) || !mayComeBack(known, path, value));
    expect(lawful, path).toEqual(values);
    fc.pre(lawful.length === shown.length);
  }
  if (needed <= updatedSidesMax && !isAnyObjectContested(known)) expect(sides.length).toBeLessThanOrEqual(needed);
  // The model cannot say what the editor of an outdated side has seen.
  fc.pre(sides.length <= updatedSidesMax);
}

/** The manual's limit: the very same edit at two replicas is recognised only among the last six replaced writes. */
function mayComeBack(known: Writes, path: string, value: string): boolean {
  const all = [...known].filter((write) => write.path === path);
  const isRepeated = (write: Write) => all.some((other) => other !== write && other.revision === write.revision);
  const countSince = ({ revision }: Write) =>
    new Set(all.map((other) => other.revision).filter((other) => generationOf(other) >= generationOf(revision))).size;
  return all.some((write) => write.value === value && isRepeated(write) && countSince(write) > 7);
}

function isAnyObjectContested(known: Writes): boolean {
  return places.some((path) => valuesOf(known, path).length > 1 && valuesOf(known, path).includes('object'));
}

/** Undefined for an edit that the law says nothing of: one of an object that is contested, or the removal of a contested field with its object. */
function edited(known: Writes, before: JsonObject, path: string, value: unknown): JsonObject | undefined {
  const isContested = (each: string) => valuesOf(known, each).length > 1;
  const isObject = (each: string) => valuesOf(known, each).includes('object');
  if (places.some((each) => isContested(each) && (isInside(each, path) || isInside(path, each)))) return undefined;
  if (isContested(path) && isObject(path)) return undefined;
  const after = structuredClone(before);
  const names = path.split('.');
  let object = after as Record<string, unknown>;
  for (const name of names.slice(0, -1)) {
    if (!isJsonObject(object[name])) object[name] = {};
    object = object[name] as Record<string, unknown>;
  }
  const isAttachment = names[0] === '_attachments';
  object[names.at(-1)!] = isAttachment && value !== undefined ? JSON.stringify(value) : value;
  return JSON.parse(JSON.stringify(after));
}

const who = fc.nat(5);
const changes = (paths: readonly string[], values: readonly unknown[]) =>
  fc.record({ path: fc.constantFrom(...paths), value: fc.constantFrom(...values) });
const anyChange = changes(places, [undefined, 0, 1, 2, [1], null]);
const kinds = { edit: 8, copy: 12, cross: 3, compact: 2, restart: 1, settle: 1 };

function stories(more: Record<string, number>, change = anyChange) {
  const steps = Object.entries({ ...kinds, ...more }).map(([kind, weight]) => ({
    weight,
    arbitrary: fc.record({ kind: fc.constant(kind), at: who, from: who, change }),
  }));
  return fc.tuple(fc.integer({ min: 2, max: 6 }), fc.array(fc.oneof(...steps), { maxLength: 60, size: 'max' }));
}

type Story = ReturnType<typeof stories> extends fc.Arbitrary<infer Value> ? Value : never;

function tell([count, steps]: Story, revisionsLimit = 1_000): void {
  const first = { a: 0, b: 0, o: { x: 0, p: { z: 0 } }, _attachments: { photo: '0' } };
  const born = writesOf(new Set(), {}, first).map((write) => ({
    ...write,
    revision: new MergingTestReplica().put(first),
  }));
  const nodes = Array.from({ length: count }, () => {
    const replica = Object.assign(new MergingTestReplica(), { revisionsLimit });
    replica.put(first);
    // A PouchDB that syncs with this node, with the writes that it has pulled.
    return {
      replica,
      known: new Set(born),
      pouch: { replica: new MergingTestReplica({ keepsFieldVersions: false }).pull(replica), known: new Set(born) },
    };
  });
  type Node = (typeof nodes)[number];
  const note = (known: Set<Write>, revision: RevisionId, writes: Omit<Write, 'revision'>[]) => {
    for (const write of writes) known.add({ ...write, revision });
  };
  const edit = ({ known, replica }: Node['pouch'], path: string, value: unknown, side = 0) => {
    const at = side % replica.live.length;
    const before = replica.sides[at]!;
    const after = edited(known, before, path, value);
    if (after) note(known, replica.put(after, [replica.live[at]!]), writesOf(known, before, after));
  };
  const pull = (to: Node['pouch'], from: Node['pouch']) => {
    to.replica.pull(from.replica);
    for (const write of from.known) to.known.add(write);
  };
  const resolve = ({ known, replica }: Node) => {
    replica.resolveConflicts();
    expectLaw(replica, known);
  };
  for (const { at, change, from, kind } of steps) {
    const [node, other] = [nodes[at % count]!, nodes[from % count]!];
    const { known, pouch, replica } = node;
    if (kind === 'edit') edit(node, change.path, change.value, from);
    if (kind === 'copy' || kind === 'cross') pull(node, other);
    if (kind === 'cross') pull(other, nodes[(from + 1) % count]!);
    if (kind === 'compact') replica.compact();
    if (kind === 'restart') replica.restart();
    if (kind === 'settle' && replica.live.length > 1 && !isAnyObjectContested(known)) {
      const chosen = replica.sides[from % replica.live.length]!;
      note(known, replica.put(chosen, [...replica.live]), writesOf(known, chosen, chosen, true));
    }
    if (kind === 'many')
      for (let n = 0; n < 25; n++) {
        edit(node, change.path, n + 10);
        replica.resolveConflicts();
      }
    if (kind === 'pouch') {
      edit(pouch, change.path, change.value);
      pull(node, pouch);
      replica.resolveConflicts();
    }
    if (kind === 'pouch' || kind === 'pouchPulls') pull(pouch, node);
    for (const each of [node, other]) resolve(each);
  }
  // A ring in which each replica hears only of one neighbour, and all merge at the same moment.
  for (let round = 0; round < 3 * count; round++) {
    for (const [at, node] of nodes.entries()) pull(node, nodes[(at + 1) % count]!);
    for (const node of nodes) resolve(node);
  }
  for (const { replica } of nodes) expect(replica.live).toEqual(nodes[0]!.replica.live);
}

/** A story that reaches a limit of the manual is discarded, and another one is drawn. Many of these would leave the law untested. */
async function tellAll(all: fc.Arbitrary<Story>, count: number, revisionsLimit?: number): Promise<void> {
  let drawn = 0;
  const property = fc.property(all, (story) => {
    drawn += 1;
    tell(story, revisionsLimit);
  });
  await fc.assert(property, { numRuns: count, endOnFailure });
  console.info(`${drawn - count} of ${drawn} stories were discarded at a limit of the manual`);
}

it('gives each field the values of the writes that no other write of it had seen, however replicas copy, merge and compact', async () => {
  await tellAll(stories({}), numRuns);
}, 600_000);

it('does so with PouchDB among the writers, also after the revision that it edits was compacted', async () => {
  await tellAll(stories({ pouch: 4, pouchPulls: 1, compact: 5 }), numRuns);
}, 600_000);

it('does so where people keep writing the same few values', async () => {
  await tellAll(stories({ pouch: 4, pouchPulls: 1 }, changes(['a', 'c'], [0, 1, 2])), numRuns * 3);
}, 600_000);

it.each([
  [
    'remembers the replaced writes of a compacted revision that PouchDB edits',
    'edit 2 a 2, copy 0 2, edit 2 a 2, pouch 0 c 1, pouch 0 a 1, edit 0 c 1, compact 0, pouch 0 c 2',
  ],
  [
    "tells a person's choice between two sides from a merge that a third side has allowed",
    'edit 2 c 1, pouch 0 a 1, edit 2 a 1, edit 2 a 0, copy 2 0, copy 0 2, pouch 0 a 2, edit 0 a 2, settle 2',
  ],
])('%s', (_, story) => {
  const steps = story.split(', ').map((step) => {
    const [kind, at, pathOrSource = '', value] = step.split(' ');
    const change = { path: pathOrSource, value: Number(value) };
    return { kind: kind!, at: Number(at), from: Number(pathOrSource) || 0, change };
  });
  tell([3, steps]);
});

it('does so for replicas that were away for longer than the history is kept', async () => {
  await tellAll(stories({ many: 1 }), Math.ceil(numRuns / 5), 10);
}, 600_000);

it('comes to rest and loses no last write where field versions are dropped on the way, as between two clusters', async () => {
  const steps = fc.array(fc.tuple(who, who, fc.constantFrom('a', 'b', 'c', 'copy', 'copy', 'copy', 'compact')), {
    maxLength: 50,
    size: 'max',
  });
  const property = fc.property(fc.array(fc.boolean(), { minLength: 2, maxLength: 5 }), steps, (kinds, story) => {
    const replicas = kinds.map((keepsFieldVersions) => new MergingTestReplica({ keepsFieldVersions }));
    const at = (place: number) => replicas[place % replicas.length]!;
    for (const replica of replicas) replica.put({ a: [], b: [], c: [] });
    // People only add to lists, so each item has to be on some side in the end.
    const items: number[] = [];
    for (const [item, [one, other, kind]] of story.entries()) {
      if (kind === 'copy') at(one).pull(at(other), false);
      else if (kind === 'compact') at(one).compact();
      else {
        at(one).change({ [kind]: [...(at(one).sides[0]![kind] as number[]), item] });
        items.push(item);
      }
      at(one).resolveConflicts();
    }
    const merges = () => replicas.reduce((sum, replica) => sum + replica.merges.size, 0);
    const goRound = (rounds: number) => {
      for (let round = 0; round < rounds * replicas.length; round++) {
        for (const [place, replica] of replicas.entries()) replica.pull(at(place + 1), false);
        for (const replica of replicas) replica.resolveConflicts();
      }
      return merges();
    };
    expect(goRound(8)).toEqual(goRound(1));
    for (const { live } of replicas) expect(live).toEqual(at(0).live);
    const kept = at(0).sides.flatMap((side) => Object.values(side).flat());
    expect(items.filter((item) => !kept.includes(item))).toEqual([]);
  });
  await fc.assert(property, { numRuns, endOnFailure });
}, 600_000);

it('keeps a document exactly if it has an edit that no deletion had seen, whoever deletes and whoever has merged', async () => {
  const phase = (...kinds: string[]) => fc.array(fc.tuple(fc.constantFrom(...kinds), who, who), { maxLength: 12 });
  // A deletion meets merges without further edits only if the edits have had time to spread.
  const [editing, copying] = [phase('edit', 'edit', 'copy'), phase('copy', 'unmerged', 'unmerged', 'tidy')];
  const steps = fc
    .tuple(editing, copying, copying, phase('remove', 'pouchRemoves', 'edit', 'copy', 'unmerged', 'tidy'))
    .map((phases) => phases.flat());
  const property = fc.property(fc.integer({ min: 2, max: 4 }), steps, (count, story) => {
    const nodes = Array.from({ length: count }, () => {
      const replica = new MergingTestReplica();
      replica.put({ first: true });
      // The edits that the replica has heard of, and those of them that a deletion had seen.
      return { replica, edits: new Set([-1]), deleted: new Set<number>() };
    });
    type Node = (typeof nodes)[number];
    const pull = (to: Node, from: Node) => {
      to.replica.pull(from.replica);
      for (const name of ['edits', 'deleted'] as const) for (const edit of from[name]) to[name].add(edit);
    };
    const resolve = ({ deleted, edits, replica }: Node) => {
      const { sides } = replica.resolveConflicts();
      const staying = [...edits].filter((edit) => !deleted.has(edit));
      expect(sides.length).toBe(Math.min(staying.length, 1));
      for (const edit of staying.filter((each) => each >= 0)) expect(sides[0]).toHaveProperty(`edit${edit}`);
    };
    for (const [step, [kind, at, from]] of story.entries()) {
      const node = nodes[at % count]!;
      const { deleted, edits, replica } = node;
      const author = kind === 'remove' ? replica : new MergingTestReplica({ keepsFieldVersions: false }).pull(replica);
      if (kind === 'edit' && replica.live.length > 0) {
        replica.change({ [`edit${step}`]: true });
        edits.add(step);
      }
      if (kind === 'copy' || kind === 'unmerged') pull(node, nodes[from % count]!);
      if (kind === 'remove' || kind === 'pouchRemoves') {
        for (const side of author.live) author.put(undefined, [side]);
        for (const edit of edits) deleted.add(edit);
      }
      // CouchDB's way to end a conflict of equal sides deletes no edit.
      const [winner, loser] = author.sides.map((side) => JSON.stringify(side));
      if (kind === 'tidy' && loser && winner === loser) author.put(undefined, [author.live[1]!]);
      if (kind === 'tidy' || kind === 'pouchRemoves') replica.pull(author);
      if (kind !== 'unmerged') resolve(node);
    }
    for (let round = 0; round < 3 * count; round++) {
      for (const [at, node] of nodes.entries()) pull(node, nodes[(at + 1) % count]!);
      for (const node of nodes) resolve(node);
    }
  });
  await fc.assert(property, { numRuns: 5 * numRuns, endOnFailure });
}, 600_000);
