import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../simulation/random.ts';
import { sizeOfRun } from '../../../test/runner/cases.ts';
import { compareDocumentIds } from './id-order.ts';
import { type InspectedCopy, judgeDocumentCopies, type ReplicaReadings } from './odd-copies.ts';
import { planRepairs } from './repair-plan.ts';

/** One document on three replicas. People write, delete and merge at any of them, and revisions travel at any time. */
class Replicas {
  readonly known = [new Set<string>(), new Set<string>(), new Set<string>()];
  /** `place revision` of the copies with other bytes. */
  readonly changed = new Set<string>();
  /** The place of a replica that takes nothing, because it believes that it has everything. */
  stuck: number | undefined;
  readonly #ancestors = new Map<string, readonly string[]>();
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  leavesAt(place: number): string[] {
    const known = [...this.known[place]!];
    const replaced = new Set(known.flatMap((revision) => this.#ancestors.get(revision)!));
    return known.filter((revision) => !replaced.has(revision) && !revision.endsWith('deleted'));
  }

  write(place: number, parents: readonly string[], suffix = ''): void {
    const revision = `r${this.#ancestors.size}${suffix}`;
    this.#ancestors.set(
      revision,
      parents.flatMap((parent) => [parent, ...this.#ancestors.get(parent)!]),
    );
    this.known[place]!.add(revision);
  }

  passTime(): void {
    const random = this.#random;
    for (let left = random.between(0, 3); left > 0; left -= 1) {
      const place = random.between(0, 2);
      const parents = this.leavesAt(place).filter(() => random.chance(0.8));
      if (random.chance(0.5)) this.#copy(random.between(0, 2), place);
      else this.write(place, parents, random.chance(0.2) ? ' deleted' : '');
    }
  }

  catchUp(isQuiet: boolean): void {
    for (const to of [0, 1, 2])
      for (const from of [0, 1, 2]) {
        this.#copy(from, to);
        if (!isQuiet && this.#random.chance(0.2)) this.passTime();
      }
  }

  /** Reads as `tercet check` does. No two replicas are read at the same moment. */
  read({ catchUps = 2, isQuiet = false } = {}): ReplicaReadings[] {
    const rounds = [0, 1, 2].map((round) => {
      if (round > 0 && round <= catchUps) this.catchUp(isQuiet);
      return [0, 1, 2].map((place) => {
        if (!isQuiet) this.passTime();
        return this.#inspect(place);
      });
    });
    return [0, 1, 2].map((place) => ({
      node: `n${place}`,
      group: `g${place}`,
      readings: [rounds[0]![place]!, rounds[1]![place]!, rounds[2]![place]!],
    }));
  }

  #copy(from: number, to: number): void {
    if (to !== this.stuck) for (const revision of this.known[from]!) this.known[to]!.add(revision);
  }

  #inspect(place: number): InspectedCopy {
    const live = this.leavesAt(place);
    const digestOf = (revision: string) => (this.changed.has(`${place} ${revision}`) ? 'other' : revision);
    return {
      leaves: live.map((revision) => ({
        revision,
        digest: digestOf(revision),
        isProven: false,
      })),
      ended: [...this.known[place]!].filter((revision) => !live.includes(revision)),
      tombstones: [],
      mayHaveForgotten: this.known[place]!.size > 0,
    };
  }
}

const seeds = Array.from({ length: sizeOfRun(2_000, 200_000) }, (_, seed) => seed);
const judge = (readings: readonly ReplicaReadings[]) => judgeDocumentCopies(readings, { hasCaughtUp: true });

function replicasWithHistory(seed: number): Replicas {
  const replicas = new Replicas(new SeededRandom(seed));
  replicas.write(0, []);
  for (let round = 0; round < 4; round += 1) replicas.passTime();
  return replicas;
}

describe('the verdict about the copies of a document that people write', () => {
  it('never takes lag for a difference', () => {
    expect(seeds.filter((seed) => judge(replicasWithHistory(seed).read()) !== undefined)).toEqual([]);
  });

  it('would take it for one after a single catch-up', () => {
    expect(seeds.some((seed) => judge(replicasWithHistory(seed).read({ catchUps: 1 })) !== undefined)).toBe(true);
  });

  it('names the replica that has missed a write, and calls only the others right', () => {
    for (const seed of seeds) {
      const replicas = replicasWithHistory(seed);
      replicas.catchUp(true);
      replicas.stuck = 2;
      replicas.write(0, replicas.leavesAt(0).slice(0, seed % 2));
      const found = judge(replicas.read({ isQuiet: true }));
      expect(found?.right, `seed ${seed}`).toEqual(['n0', 'n1']);
    }
  });

  it('names only the replica with other bytes, also while people write', () => {
    const named = seeds.flatMap((seed) => {
      const replicas = replicasWithHistory(seed);
      replicas.catchUp(true);
      for (const revision of replicas.leavesAt(1)) replicas.changed.add(`1 ${revision}`);
      const found = judge(replicas.read());
      return found?.right.length ? found.odd.map(({ fault, node }) => `${node} ${fault}`) : [];
    });
    expect(new Set(named)).toEqual(new Set(['n1 changed']));
  });
});

describe('the verdict about copies at rest', () => {
  /** `node@group revision=bytes …`. A leaf with `!` has an attachment, `?` says that the replica may have forgotten, and a node with `+` is younger than the others. */
  const replica = (text: string): ReplicaReadings => {
    const [name = '', ...words] = text.split(' ');
    const [node = '', group = node] = name.split('@');
    const leaves = words.flatMap((word) => {
      const [revision = '', digest = revision] = word.split('=');
      return word === '?'
        ? []
        : { revision, digest, isProven: false, contents: word.endsWith('!') ? digest : undefined };
    });
    const copy = { leaves, ended: [], tombstones: [], mayHaveForgotten: words.length > 0 };
    return { node, group, madeAtMs: node.endsWith('+') ? 60_000 : undefined, readings: [copy, copy, copy] };
  };

  it.each([
    ['a large region does not outvote a small one', ['a@east x=1', 'b@east x=1', 'c@east x=1', 'd x=2'], []],
    ['two regions outvote a third one', ['a@east x=1', 'b@east x=1', 'c x=2', 'd x=2'], ['c', 'd']],
    ['two replicas cannot outvote each other', ['a x=1', 'b x=2'], []],
    ['a copy of a replica has no vote', ['a x=1', 'b x=2', 'c+ x=2'], []],
    ['nor on a leaf that it lacks', ['a@log x', 'b@log ?', 'c+@log ?'], []],
    ['a leaf that the other old replica has never had is right', ['a@log x', 'b@log', 'c+@log x'], ['a', 'c+']],
    ['two old replicas outvote it', ['a x=1', 'b x=1', 'c+ x=2'], ['a', 'b']],
    ['the only copy of a write is right', ['a x', 'b', 'c'], ['a']],
    ['it may also be a purged one that has returned', ['a x', 'b ?', 'c ?'], []],
    ['a log outvotes a member that has more', ['a@log x', 'b@log ?', 'c@log ?'], ['b', 'c']],
    ['unless a repair would lose an attachment', ['a@log x!', 'b@log ?', 'c@log ?'], []],
    ['nor does a majority replace an attachment', ['a x=1!', 'b x=2!', 'c x=2!'], []],
  ])('%s', (_, replicas, right) => {
    expect(judge(replicas.map(replica))?.right).toEqual(right);
  });

  it('names both sides of an undecided leaf, and the replica without a vote', () => {
    const { abstaining, odd } = judge(['a@log x', 'b@log ?', 'c+@log x'].map(replica))!;
    expect([odd.map(({ fault, node }) => `${node} ${fault}`), abstaining]).toEqual([
      ['a extra', 'c+ extra', 'b lacking'],
      ['c+'],
    ]);
  });
});

describe('the plan of a repair', () => {
  const nodes = ['a', 'b', 'c'];
  const oddAt = (node: string, right = nodes.filter((other) => other !== node)) => ({
    id: `odd at ${node}`,
    odd: [{ node, revision: 'x', fault: 'changed' } as const],
    right,
  });
  const planOf = (logged: boolean, ...differences: ReturnType<typeof oddAt>[]) =>
    planRepairs(
      nodes.map((node) => ({ node, group: logged ? 'log' : node, logged })),
      differences,
    ).map(({ from, replica }) => `${replica.node} from ${from}`);

  it('fetches a replica of a log only from a member that is right in all documents', () => {
    expect(planOf(true, oddAt('a'), oddAt('b'))).toEqual(['a from c', 'b from c']);
    expect(planOf(true, oddAt('a'), oddAt('b'), oddAt('c'))).toEqual([]);
    expect(planOf(true, oddAt('a'), oddAt('a', []))).toEqual([]);
  });

  it('repairs other replicas document by document, and leaves the undecided ones', () => {
    expect(planOf(false, oddAt('a'), oddAt('b'), oddAt('c', []))).toEqual(['a from b,c', 'b from a,c']);
  });
});

it('ids are ordered as their bytes in UTF-8', () => {
  const ids = ['', 'a', 'ab', 'b', 'é', '\ud7ff', '\ue000', '\uffff', '🍵', '🍵a', '🍶', '𠀀'];
  for (const a of ids)
    for (const b of ids)
      expect(Math.sign(compareDocumentIds(a, b))).toBe(Buffer.compare(Buffer.from(a), Buffer.from(b)));
});
