import { describe, expect, it } from 'vitest';
import { isLong, sizeOfRun } from '../../test/runner/cases.ts';
import {
  clientResponsesOf,
  eventsOfKind,
  laboratorySeeds,
  nodeStatesOfRun,
} from '../../test/support/laboratory-runs.ts';
import { SeededRandom } from '../random.ts';
import { catalog, loadScenario } from './catalog.ts';
import { namesOf } from './engine/stage.ts';
import { waitsOf } from './engine/waits.ts';
import type { LabEvent, LabEventOf } from './happening.ts';
import { parseLink, renderLink } from './link.ts';
import type { LabRun } from './run.ts';
import type { LabAction, LabSetup, TimedAction } from './setup.ts';

function randomAction(random: SeededRandom, setup: LabSetup): LabAction {
  const node = random.pick(namesOf(setup, 'node', 'phone'));
  const [from, to] = random.sample(setup.places, 2).map(({ name }) => name) as [string, string];
  const asking = {
    client: random.pick(namesOf(setup, 'client', 'phone')),
    node: random.pick(namesOf(setup, 'node')),
  };
  const write = { kind: 'write', ...asking, value: random.hex(3) } as const;
  const n = random.between(1, namesOf(setup, 'node').length);
  const special: Record<LabSetup['strategy'], LabAction> = {
    'single-leader': { kind: 'promote', node },
    'multi-leader': { ...write, line: random.between(0, 3) },
    leaderless: { kind: 'quorum', n, r: random.between(1, n), w: random.between(1, n) },
  };
  return random.pick<LabAction>([
    write,
    { ...write, ack: random.pick(['async', 'sync'] as const) },
    { ...write, document: '__proto__, 여행' },
    { kind: 'read', ...asking, consistency: random.pick(['eventual', 'session', 'linearizable'] as const) },
    { kind: random.pick(['kill', 'pause', 'isolate'] as const), node },
    { kind: random.pick(['restart', 'resume', 'rejoin'] as const), node },
    { kind: random.pick(['cut', 'mend'] as const), from, to, isOneWay: random.chance(0.5) },
    { kind: 'slow', node: from, ms: random.pick([0, 50, 700]) },
    { kind: 'skew', node, ms: random.between(-90_000, 90_000), percent: random.between(25, 400) },
    special[setup.strategy],
  ]);
}

/** Many actions follow each other without a pause. */
function randomActions(random: SeededRandom, setup: LabSetup): TimedAction[] {
  let at = random.pick([0, 600_000]);
  return Array.from({ length: 24 }, () => {
    at += random.between(0, random.pick([0, 10_000, 500_000]));
    return { at, action: randomAction(random, setup) };
  });
}

function isPossible(run: LabRun, one: LabEvent): boolean {
  const isRoot = one.kind === 'acted' || one.kind === 'timer';
  if (one.cause === undefined ? !isRoot : one.cause >= one.id) return false;
  if (one.kind === 'lost') return run.events[one.cause!]!.kind === 'acted';
  if (one.kind !== 'sent') return true;
  const isStopped = (at: number) => (run.state(at).nodes[one.from]?.status ?? 'up') !== 'up';
  const isMute = isStopped(one.at - 1) && !run.choices.actions.some(({ at }) => at === one.at) && isStopped(one.at);
  return one.message.kind in run.messages && !isMute;
}

const faultKinds = ['kill', 'restart', 'pause', 'isolate', 'cut', 'slow'];

function expectWholeRecord(run: LabRun): void {
  expect(run.events.filter((one) => !isPossible(run, one))).toEqual([]);
  const landed = new Map(
    [...eventsOfKind(run, 'arrived'), ...eventsOfKind(run, 'lost')].map(({ at, sent }) => [sent, at]),
  );
  expect(
    eventsOfKind(run, 'sent').filter(({ arrivesAt, id }) => arrivesAt <= run.endsAt && landed.get(id) !== arrivesAt),
  ).toEqual([]);
  const requests = eventsOfKind(run, 'acted').filter(({ action }) => 'client' in action);
  expect(clientResponsesOf(run).map(({ asked }) => asked)).toEqual(requests.map(({ id }) => id));
  for (const { asked, at, outcome } of clientResponsesOf(run).filter(
    ({ outcome }) => !['ok', 'conflict'].includes(outcome),
  )) {
    const waits = waitsOf(run, asked, at);
    const faults = waits.flatMap((wait) => wait.faults).map((id) => run.events[id] as LabEventOf<'acted'>);
    expect(waits, `${outcome} ${asked}`).not.toEqual([]);
    expect(faults.filter((fault) => fault.at > at || !faultKinds.includes(fault.action.kind))).toEqual([]);
  }
}

describe.each(['single-leader', 'multi-leader', 'leaderless'])('random actions on five %s nodes', (strategy) => {
  it.each(laboratorySeeds.filter((seed) => seed % sizeOfRun(10, 3) === 1))(
    'end with equal replicas after healing, with seed %i',
    async (seed) => {
      const story = (await loadScenario('free-play')).stories.find(({ setup }) => setup.strategy === strategy)!;
      const actions = randomActions(new SeededRandom(seed), story.setup);
      const { at } = actions.at(-1)!;
      const run = story.play({
        seed,
        actions: [...actions, { at, action: { kind: 'heal' } }],
        until: at + 7_000_000,
      });
      expectWholeRecord(run);
      const [first, ...others] = nodeStatesOfRun(run)
        .filter(({ role }) => role !== 'stand_in')
        .map(({ documents }) => documents.map(({ graph: _, ...shown }) => shown));
      for (const other of others) expect(other).toEqual(first);
      const written = clientResponsesOf(run).filter(({ outcome, request }) => request === 'write' && outcome === 'ok');
      expect(first!.map(({ id }) => id)).toEqual(expect.arrayContaining(written.map(({ document }) => document)));
    },
  );
});

/** One scenario for each kind of cluster: elected, appointed, with a phone, with a resolver, with a counter, with hints, with five replicas, with a switch, with a new node, with a ring, with graphs, with a check. */
const kinds = [
  'leader-cut-off',
  'appointed-leader',
  'calendar-on-a-plane',
  'wiki-for-two',
  'lost-vote',
  'no-failover',
  'n-r-w',
  'second-thoughts',
  'new-follower',
  'topologies',
  'no-order',
  'silent-damage',
];

describe.each(isLong ? catalog.map(({ id }) => id) : kinds)('random actions in %s', (id) => {
  it.each(laboratorySeeds.filter((seed) => seed % 10 === 1))(
    'leave the past alone, and fit into a link, with seed %i',
    async (seed) => {
      const random = new SeededRandom(seed).fork(id);
      const story = random.pick((await loadScenario(id)).stories);
      const choices = { seed, actions: randomActions(random, story.setup) };
      const run = story.play(choices);
      expectWholeRecord(run);
      const link = parseLink(renderLink({ scenario: id, story: 0, ...choices }));
      expect(story.play(link).fingerprint()).toBe(run.fingerprint());

      const { at } = random.pick(choices.actions);
      const other = story.play({
        seed,
        actions: [...choices.actions, { at, action: { kind: 'restart', node: 'n1' } }],
      });
      const past = run.events.filter((one) => one.at <= at);
      expect(other.events.slice(0, past.length)).toEqual(past);
      expect(other.events[past.length]).toMatchObject({ at, action: { kind: 'restart' } });
    },
  );
});
