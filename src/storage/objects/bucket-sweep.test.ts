import { expect, it } from 'vitest';
import { SeededRandom } from '../../../simulation/random.ts';
import {
  addSweepCandidate,
  sweepKeepMsMin as dayMs,
  planSweepStep,
  type SweepCandidate,
  type SweepStep,
  takeSweepStep,
} from './bucket-sweep.ts';
import { contentObjectName } from './content-objects.ts';
import { createMemoryObjectStore } from './memory-object-store.ts';
import type { ObjectStore } from './object-store.ts';

const keepMs = 3 * dayMs;
const interruption = new Error('interrupted');
const name = 'a'.repeat(32);
const foreign = ['owner', 'points/0000000001.manifest', 'contents/notes', `contents/${name}/x`, `unnamed/${name}.x`];

async function plan(store: ObjectStore, named: ReadonlySet<string>, nowMs: number, rule = planSweepStep) {
  const candidates = new Map<string, SweepCandidate>();
  for await (const object of store.list('')) addSweepCandidate(candidates, object);
  return [...candidates].flatMap(([name, candidate]): SweepStep[] => {
    const kind = rule({ ...candidate, isNamed: named.has(name) }, { beganAtMs: nowMs, keepMs });
    return kind === 'keep' || kind === 'wait' ? [] : [{ kind, name, notes: candidate.notes }];
  });
}

/** Contents gain and lose their names, and some sweeps are interrupted. */
async function play(seed: number, rule = planSweepStep): Promise<void> {
  const random = new SeededRandom(seed);
  const objects = new Map(foreign.map((object) => [object, Uint8Array.of(1)]));
  const whole = createMemoryObjectStore(objects);
  const failing: ObjectStore = {
    ...whole,
    delete: (object) => (random.chance(0.15) ? Promise.reject(interruption) : whole.delete(object)),
  };
  const names = [name, ...Array.from({ length: 5 }, () => random.hex(16))];
  const objectsOf = (content: string) => [0, 1, 2].map((index) => contentObjectName(content, index));
  for (const object of names.flatMap(objectsOf)) objects.set(object, Uint8Array.of(1));
  const named = new Set(names);
  /** The model: since when no sweep that came to its end has found a content named. */
  const unnamedSinceMs = new Map<string, number>();
  const doomed = new Set<string>();
  let nowMs = 0;
  const sweep = async (store: ObjectStore) => {
    const unnamed = names.filter((content) => !named.has(content));
    for (const content of unnamed) if (!unnamedSinceMs.has(content)) unnamedSinceMs.set(content, nowMs);
    const due = unnamed.filter((content) => nowMs - unnamedSinceMs.get(content)! >= keepMs);
    try {
      for (const step of await plan(whole, named, nowMs, rule)) await takeSweepStep(store, step, { nowMs });
      for (const content of named) unnamedSinceMs.delete(content);
    } catch (error) {
      if (error !== interruption) throw error;
    }
    for (const content of names.filter((each) => !doomed.has(each))) {
      if (objectsOf(content).every((object) => objects.has(object))) continue;
      expect(due, `deleted too early with seed ${seed}`).toContain(content);
      doomed.add(content);
    }
  };
  for (let round = 0; round < 40; round += 1) {
    nowMs += random.between(0, dayMs);
    const changed = random.pick(names);
    if (!named.delete(changed) && !doomed.has(changed)) named.add(changed);
    await sweep(random.chance(0.3) ? failing : whole);
  }
  named.clear();
  for (let round = 0; round < 2; round += 1) {
    await sweep(whole);
    nowMs += keepMs;
  }
  expect([...objects.keys()]).toEqual(foreign);
}

async function playAll(rule?: typeof planSweepStep): Promise<void> {
  for (let seed = 0; seed < 100; seed += 1) await play(seed, rule);
}

it('deletes exactly the contents that stayed unnamed between two sweeps, and no foreign object', () => playAll());

it.each<[string, typeof planSweepStep]>([
  ['revives nothing', (candidate, times) => (candidate.isNamed ? 'keep' : planSweepStep(candidate, times))],
  ['waits only a day', (candidate, times) => planSweepStep(candidate, { ...times, keepMs: dayMs })],
])('the model notices a rule that %s', (_, rule) => expect(playAll(rule)).rejects.toThrow('deleted too early'));

it('does not take a deletion that another sweep has outdated, or whose note is young', async () => {
  const objects = new Map([[contentObjectName(name, 0), Uint8Array.of(1)]]);
  const store = createMemoryObjectStore(objects);
  await takeSweepStep(store, { kind: 'note', name, notes: [] }, { nowMs: 0 });
  const [deletion] = await plan(store, new Set(), keepMs);
  expect(deletion).toEqual({ kind: 'delete', name, notes: [0] });
  expect(await takeSweepStep(store, deletion!, { nowMs: dayMs - 1 })).toBe(false);
  await takeSweepStep(store, { kind: 'revive', name, notes: [0] }, { nowMs: keepMs });
  expect(await takeSweepStep(store, deletion!, { nowMs: keepMs })).toBe(false);
  expect(objects.size).toBe(1);
});
