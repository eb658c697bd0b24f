/** The steps that a group spares: ticks at rest, news of commits, small batches of applied entries. */

import { describe, expect, it, vi } from 'vitest';
import { TestClock } from '../../../../test/support/test-clock.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { LogApplyPacer } from './apply-pacer.ts';
import { CommitIndexSendDelayer } from './commit-index-coalescer.ts';
import { RaftCoreDriver } from './driver.ts';
import type { RaftMessage } from './raft/messages.ts';

const n2 = 'n2' as NodeId;

describe('a resting driver', () => {
  function resting() {
    const clock = new TestClock();
    const ticks: string[] = [];
    const [send, persist, apply, notice, failed] = [vi.fn(), vi.fn(), vi.fn(), vi.fn(), vi.fn()];
    const driver = new RaftCoreDriver<string, { kind: 'ask' }, never, never, never>({
      tickMs: 10,
      idleTicks: 5,
      ports: { clock, random: systemRandom, send, persist, apply, notice, failed },
      core: {
        checkInvariants: () => {},
        step: (event) => {
          if (event.kind === 'tick') ticks.push(`${event.now}${event.missed ? ` missed ${event.missed}` : ''}`);
          return [{ kind: 'send', to: n2, message: 'heartbeat' }];
        },
      },
    });
    driver.start();
    clock.pass(1_000);
    ticks.length = 0;
    return { clock, driver, ticks };
  }

  it('tells five ticks as one, until a request comes', () => {
    const { clock, driver, ticks } = resting();
    driver.receive(n2, 'heartbeat');
    clock.pass(120);
    driver.request({ kind: 'ask' });
    clock.pass(20);
    expect(ticks).toEqual(['105', '110', '112', '113', '114']);
  });

  it('counts only the lateness of its timer as missed', () => {
    const { clock, ticks } = resting();
    clock.jump(200);
    expect(ticks).toEqual(['120 missed 15']);
  });
});

describe('updates of the commit index', () => {
  const messages = {
    a: { kind: 'append_request' },
    n: { kind: 'heartbeat_request', round: 0 },
    h: { kind: 'heartbeat_request', round: 1 },
    r: { kind: 'read_index_response' },
  } as unknown as Record<string, RaftMessage>;

  // Letters are messages, and a dot is a millisecond.
  it.each([
    ['leaves at once after lone writes', 'an....an....', 'an....an....'],
    ['is dropped between writes in a row, and late after the last', 'an.an.an....', 'an.a.a...n.'],
    ['leaves at once for a client that reads after each write', 'anhanhan', 'anhanhan'],
    ['keeps its place before other messages', 'ananh', 'ananh'],
    ['leaves at once for a follower that waits to read', 'anarn', 'anarn'],
  ])('%s', (_, given, expected) => {
    const clock = new TestClock();
    let sent = '';
    const coalescer = new CommitIndexSendDelayer(clock, (_to, message) => {
      sent += Object.keys(messages).find((letter) => messages[letter] === message);
    });
    for (const letter of given) {
      if (letter === '.') {
        sent += '.';
        clock.pass(1);
      } else coalescer.send(n2, messages[letter]!);
    }
    expect(sent).toBe(expected);
  });
});

it('applies the next batch 10 ms after the last began, or as soon as a caller waits', () => {
  const clock = new TestClock();
  let isAwaited = false;
  const pace = new LogApplyPacer(clock, () => isAwaited);
  const begunAt: number[] = [];
  const begin = () => {
    begunAt.push(clock.monotonic());
    pace.recordBatchStart();
  };
  begin();
  pace.scheduleNext(begin);
  clock.pass(12);
  pace.scheduleNext(begin);
  pace.hurry();
  isAwaited = true;
  pace.scheduleNext(begin);
  clock.pass(50);
  expect(begunAt).toEqual([0, 10, 12, 12]);
});
