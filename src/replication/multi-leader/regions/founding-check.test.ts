import { expect, it, onTestFinished, vi } from 'vitest';
import { createLogger } from '../../../core/runtime/pino-logger.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { FoundingCheck } from './founding-check.ts';

const outcomes = {
  equal: { differing: [], gaps: new Map() },
  gap: { differing: [], gaps: new Map([['shop', 'n2: It does not answer.']]) },
  differ: { differing: [{ database: 'shop', documents: 1, nodes: ['n1'] }], gaps: new Map() },
};

it.each([
  [['equal']],
  [['gap', 'equal']],
  [['gap', 'gap', 'gap']],
  [['gap', 'differ', 'gap', 'gap', 'gap', 'differ', 'equal']],
] as const)('a node may found its region only after the last of %j', async (tries) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const left = [...tries];
  const onEqual = vi.fn(() => left.length);
  const context = {
    clock: systemClock,
    log: createLogger('silent', 'n1'),
    databases: { names: () => ['shop'], replication: () => ({ strategy: 'multi-leader' }) } as never,
    compareDatabases: async () => outcomes[left.shift()!],
  };
  const check = new FoundingCheck(context, onEqual);
  expect(check.areReplicasEqual()).toBe(false);
  await vi.advanceTimersByTimeAsync(60_000);
  expect([onEqual.mock.results, check.areReplicasEqual()]).toEqual([[{ type: 'return', value: 0 }], true]);
});
