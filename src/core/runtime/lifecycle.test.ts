import { expect, it } from 'vitest';
import { NodeLifecycle } from './lifecycle.ts';

it('starts parts in order and closes all of them backwards, once, although one fails', async () => {
  const steps: string[] = [];
  const parts = new NodeLifecycle();
  for (const name of ['store', 'log', 'http']) {
    const step = (what: string) => async () => {
      steps.push(`${what} ${name}`);
      if (name === 'log') throw new Error(`no ${what}`);
    };
    parts.add({ start: step('start'), close: step('close') });
  }
  await expect(parts.start()).rejects.toThrow('no start');
  for (const closing of [parts.close(), parts.close()])
    await expect(closing).rejects.toMatchObject({ errors: [{ message: 'no close' }] });
  expect(steps).toEqual(['start store', 'start log', 'close http', 'close log', 'close store']);
});
