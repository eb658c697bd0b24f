import { expect, it } from 'vitest';
import { Semaphore } from './semaphore.ts';

it('lets in as much as fits, in the order in which it came, and anything where nothing is', async () => {
  const semaphore = new Semaphore(10);
  const inside: string[] = [];
  const enter = async (name: string, bytes: number) => {
    const release = await semaphore.acquire(bytes);
    inside.push(name);
    return release;
  };
  const large = enter('large', 50);
  const [small, other, last] = [enter('small', 4), enter('other', 6), enter('last', 1)];
  const leaveLarge = await large;
  expect(inside).toEqual(['large']);
  leaveLarge();
  const leaveSmall = await small;
  await other;
  expect(inside).toEqual(['large', 'small', 'other']);
  leaveSmall();
  await last;
});
