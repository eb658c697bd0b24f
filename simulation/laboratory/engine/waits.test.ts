import { describe, expect, it } from 'vitest';
import {
  clientResponsesOf,
  eventsOfKind,
  laboratorySeeds,
  playScenario,
} from '../../../test/support/laboratory-runs.ts';
import { SeededRandom } from '../../random.ts';
import { loadScenario } from '../catalog.ts';
import type { LabEventOf } from '../happening.ts';
import type { LabRun, ScenarioStory } from '../run.ts';
import type { LabAction, LabClientRequest, LabSetup, TimedAction } from '../setup.ts';
import { namesOf } from './stage.ts';
import { waitsOf } from './waits.ts';

const second = 1_000_000;
const actionOf = (run: LabRun, id: number) => (run.events[id] as LabEventOf<'acted'>).action;

/** The waits of the last request: `n1 election: kill n2, kill n3` */
function told(run: LabRun, afterMs = Infinity): string[] {
  const { at, id } = eventsOfKind(run, 'acted').findLast(({ action }) => 'client' in action)!;
  return waitsOf(run, id, at + afterMs * 1_000).map(({ faults, need, place }) => {
    const named = faults.map((fault) => Object.values(actionOf(run, fault)).join(' '));
    return `${place} ${need}: ${named.join(', ')}`;
  });
}

describe('the waits of a request', () => {
  const read = { kind: 'read', client: 'minsu', node: 'n1' } as const;
  const write = { ...read, kind: 'write', value: 'a' } as const;
  const kill = (ms: number, node: string): [number, LabAction] => [ms, { kind: 'kill', node }];

  it('lead from a waiting and from a refused read to the dead nodes', async () => {
    const run = await playScenario('free-play', 0, kill(900, 'n2'), kill(900, 'n3'), kill(900, 'n4'), [2_000, read]);
    expect(told(run, 0)).toEqual(['minsu request: ']);
    expect(told(run, 100)).toEqual(['n1 election: kill n2, kill n3, kill n4']);
    expect(clientResponsesOf(run)[0]!.outcome).toBe('refused');
    expect(told(run)).toEqual(told(run, 100));
  });

  it('blame a dead follower for a synchronous write only', async () => {
    const writing = (ack: 'sync' | 'semi-sync') =>
      playScenario(
        'appointed-leader',
        0,
        [100, { kind: 'leave' }],
        [100, { kind: 'promote', node: 'n1' }],
        kill(900, 'n3'),
        [1_000, { ...write, ack }],
      );
    expect(told(await writing('sync'), 50)).toEqual(['n1 copies: kill n3']);
    expect(told(await writing('semi-sync'), 10)).toEqual(['n1 copies: ']);
  });

  it('remember a fault that is over, and a process that took the request with it', async () => {
    const pause: [number, LabAction] = [900, { kind: 'pause', node: 'n1' }];
    const run = await playScenario('free-play', 1, pause, [1_000, write], [1_100, { kind: 'restart', node: 'n1' }]);
    expect(told(run)).toEqual(['n1 waking: pause n1', 'n1 forgotten: restart n1']);
  });
});

function randomFault(random: SeededRandom, setup: LabSetup): LabAction {
  const [from, to] = random.sample(namesOf(setup, 'node'), 2) as [string, string];
  return random.pick<LabAction>([
    { kind: random.pick(['kill', 'pause', 'isolate'] as const), node: from },
    { kind: 'cut', from, to, isOneWay: random.chance(0.3) },
    { kind: 'cut', from: random.pick([to, 'minsu']), to: from },
  ]);
}

function randomRequest(random: SeededRandom, setup: LabSetup): LabClientRequest {
  const asking = { client: 'minsu', node: random.pick(namesOf(setup, 'node')), document: random.hex(4) };
  return random.chance(0.5)
    ? { kind: 'write', ...asking, value: 'a', ack: random.pick(['async', 'semi-sync', 'sync'] as const) }
    : { kind: 'read', ...asking, consistency: random.pick(['eventual', 'linearizable'] as const) };
}

/** Asks when the cluster has settled after the faults. */
function underFaults(
  story: ScenarioStory,
  seed: number,
  faults: readonly LabAction[],
  requests: readonly LabClientRequest[],
): LabRun {
  const timed = (at: number, actions: readonly LabAction[]) => actions.map((action): TimedAction => ({ at, action }));
  const actions = [...timed(0, [{ kind: 'leave' }]), ...timed(second, faults), ...timed(3 * second, requests)];
  return story.play({ seed, actions });
}

describe.each([
  ['five nodes with a leader', 'free-play', 0],
  ['three nodes and a newcomer', 'new-follower', 0],
  ['five leaders', 'free-play', 1],
  ['a sloppy quorum', 'free-play', 2],
  ['a strict quorum', 'no-failover', 0],
])('under random faults of %s', (_, scenario, index) => {
  it.each(laboratorySeeds)('a request fails if and only if its waits name faults, with seed %i', async (seed) => {
    const story = (await loadScenario(scenario)).stories[index]!;
    const random = new SeededRandom(seed).fork(`${scenario} ${index}`);
    const faults = Array.from({ length: random.between(1, 5) }, () => randomFault(random, story.setup));
    const requests = Array.from({ length: 8 }, () => randomRequest(random, story.setup));
    const run = underFaults(story, seed, faults, requests);
    for (const { asked, at, outcome } of clientResponsesOf(run)) {
      const named = waitsOf(run, asked, at).flatMap((wait) => wait.faults);
      const message = JSON.stringify([faults, actionOf(run, asked), outcome, waitsOf(run, asked, at)]);
      expect(named.length > 0, message).toBe(outcome !== 'ok');
      expect(
        named.filter((id) => !wasFelt(run, id)),
        message,
      ).toEqual([]);
      expect(waitsOf(run, asked, (run.events[asked]!.at + at) / 2), message).not.toEqual([]);
    }
  });
});

/** The fault swallowed a message, or a message went to the node that it had stopped. */
function wasFelt(run: LabRun, fault: number): boolean {
  const action = actionOf(run, fault);
  if (action.kind !== 'kill' && action.kind !== 'pause')
    return eventsOfKind(run, 'lost').some(({ cause }) => cause === fault);
  return eventsOfKind(run, 'sent').some(({ id, to }) => id > fault && to === action.node);
}
