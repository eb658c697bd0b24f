import { expect, it } from 'vitest';
import { TestClock } from '../../../../test/support/test-clock.ts';
import { monitorPeerHeartbeat } from './heartbeat-monitor.ts';

type Step = readonly ['pulse' | 'silence' | 'own pause', ms: number];
const steady: Step = ['pulse', 2_000];

it.each<[string, Step[], string[]]>([
  ['tells once that a steady pulse has stopped', [steady, ['silence', 2_000]], ['stopped at 2350']],
  ['waits for a packet that is sent again', [steady, ['silence', 300], steady], []],
  [
    'does not judge a line that it does not know yet',
    [
      ['pulse', 500],
      ['silence', 2_000],
    ],
    [],
  ],
  ['does not take a pause of its own process for silence', [steady, ['own pause', 5_000], steady], []],
  ['gives an unsteady peer more time', [steady, ['silence', 300], steady, ['silence', 800], steady], []],
  [
    'forgets old silences',
    [
      ['silence', 300],
      ['pulse', 60_000],
      ['silence', 400],
    ],
    ['stopped at 60650'],
  ],
  ['gives a dead connection up', [steady, ['silence', 30_000]], ['stopped at 2350', 'lost']],
])('%s', (_, steps, expected) => {
  const clock = new TestClock();
  const events: string[] = [];
  let [bytes, isBeating] = [0, false];
  monitorPeerHeartbeat({
    clock,
    bytesReceived: () => (isBeating ? ++bytes : bytes),
    onStopped: () => events.push(`stopped at ${clock.monotonic()}`),
    onLost: () => events.push('lost'),
  });
  for (const [step, ms] of steps) {
    isBeating = step === 'pulse';
    if (step === 'own pause') clock.jump(ms);
    else clock.pass(ms);
  }
  expect(events).toEqual(expected);
});
