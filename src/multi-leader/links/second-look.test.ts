import { expect, test } from 'vitest';
import type { Refusal } from '../endpoint.ts';
import type { JobEnd } from '../job.ts';
import { pullFrom } from '../linked-peer.ts';
import type { ScheduledJob } from '../scheduler.ts';
import { SecondLooks } from './second-look.ts';

/** A link that has skipped some revisions, and the replications that are started beside it. */
function scheduled() {
  const begun: { readonly refusals: Refusal[]; readonly end: (outcome: JobEnd['outcome']) => void }[] = [];
  const link = { passedOver: 0, request: pullFrom({ name: 'n1', url: 'http://n1' }, 'calendar') };
  const scheduler: ConstructorParameters<typeof SecondLooks>[0] = {
    add: (request, _origin, onEnd) => {
      expect(request).toMatchObject({ continuous: false, useCheckpoints: false });
      const refusals: Refusal[] = [];
      const end = (outcome: JobEnd['outcome']) => {
        const history = [{ doc_write_failures: refusals.length }];
        onEnd({ outcome, error: undefined, report: { history } as unknown as JobEnd['report'] });
      };
      begun.push({ refusals, end });
      return { refusals } as unknown as ScheduledJob;
    },
  };
  return { begun, link, looks: new SecondLooks(scheduler, () => (link.passedOver > 0 ? link : undefined)) };
}

test('nothing is looked for where nothing was passed over, and nothing twice that was found', () => {
  const { begun, link, looks } = scheduled();
  expect(looks.look('n1', 'calendar')).toBeUndefined();
  expect(begun).toEqual([]);
  link.passedOver = 2;
  for (let times = 0; times < 3; times += 1)
    expect(looks.look('n1', 'calendar')).toMatchObject({ isMissing: false });
  expect(begun).toHaveLength(1);
  begun[0]!.end({ kind: 'completed' });
  for (let times = 0; times < 3; times += 1) expect(looks.look('n1', 'calendar')).toBeUndefined();
  expect(begun).toHaveLength(1);
  link.passedOver = 3;
  expect(looks.look('n1', 'calendar')).toMatchObject({ isMissing: false });
  expect(begun).toHaveLength(2);
});

test('what cannot be had is named, and looked for anew when somebody asks again', () => {
  const { begun, link, looks } = scheduled();
  link.passedOver = 4;
  looks.look('n1', 'calendar');
  for (const id of ['a', 'b', 'c', 'd']) begun[0]!.refusals.push({ id, revision: '1-0', reason: 'too deep' });
  begun[0]!.end({ kind: 'completed' });
  const text = 'lacks "a" (too deep), "b" (too deep), "c" (too deep), and 1 more of calendar';
  expect(looks.look('n1', 'calendar')).toEqual({ text, isMissing: true });
  expect(looks.look('n1', 'calendar')).toMatchObject({ isMissing: false });
  begun[1]!.end({ kind: 'failed', fault: 'transient', reason: 'no answer' });
  const failed = { text: expect.stringContaining('no answer'), isMissing: false };
  expect(looks.look('n1', 'calendar')).toEqual(failed);
  looks.look('n1', 'calendar');
  expect(begun).toHaveLength(3);
});
