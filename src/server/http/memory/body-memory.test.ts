import { describe, expect, it } from 'vitest';
import { RequestBodyMemoryLimiter } from './body-memory.ts';

function sender(memory: RequestBodyMemoryLimiter) {
  const refusals: string[] = [];
  const share = memory.reserve((error) => refusals.push(error.code));
  return { share, refusals };
}

describe('the memory for bodies', () => {
  it('takes it from the sender who has been silent for longest', () => {
    const memory = new RequestBodyMemoryLimiter(100_000);
    const [first, second, third] = [sender(memory), sender(memory), sender(memory)];
    first.share.resize(40_000);
    second.share.resize(40_000);
    first.share.resize(45_000);
    third.share.resize(50_000);
    expect([first.refusals, second.refusals, third.refusals]).toEqual([[], ['service_unavailable'], []]);
  });

  it('takes nothing from bodies that are complete, so refuses the newcomer', () => {
    const memory = new RequestBodyMemoryLimiter(100_000);
    const [done, late] = [sender(memory), sender(memory)];
    done.share.resize(90_000);
    done.share.complete();
    late.share.resize(20_000);
    expect([done.refusals, late.refusals]).toEqual([[], ['service_unavailable']]);
    expect(() => memory.reserveAtOnce(20_000)).toThrow('service_unavailable');
    done.share.release();
    memory.reserveAtOnce(20_000);
  });

  it('does not count small bodies, and counts a body once however often it is told', () => {
    const memory = new RequestBodyMemoryLimiter(30_000);
    const small = Array.from({ length: 100 }, () => sender(memory));
    for (const { share } of small) share.resize(16_000);
    const large = sender(memory);
    for (const bytes of [17_000, 25_000, 30_000]) large.share.resize(bytes);
    expect([...small, large].flatMap(({ refusals }) => refusals)).toEqual([]);
  });

  it('leaves memory for others, however many bodies one tenant sends', () => {
    const memory = new RequestBodyMemoryLimiter(400_000);
    for (let body = 0; body < 3; body += 1) memory.reserveAtOnce(100_000, 'user:mallory');
    expect(() => memory.reserveAtOnce(20_000, 'user:mallory')).toThrow('bodyMemoryBytesMax');
    memory.reserveAtOnce(70_000, 'user:anna');
    memory.reserveAtOnce(20_000, 'user:ben');
  });

  it('refuses the bodies of a tenant who has too much, and not those of a slower one', () => {
    const memory = new RequestBodyMemoryLimiter(400_000);
    const refused: string[] = [];
    memory.reserve(() => refused.push('anna'), 'user:anna').resize(20_000);
    memory.reserve(() => refused.push('mallory'), 'user:mallory').resize(350_000);
    expect(refused).toEqual(['mallory']);
    new RequestBodyMemoryLimiter(400_000).reserveAtOnce(400_000, 'user:alone');
  });

  it('has all its memory again after what was refused or released', () => {
    const memory = new RequestBodyMemoryLimiter(50_000);
    for (let round = 0; round < 3; round += 1) {
      const one = sender(memory);
      one.share.resize(60_000);
      expect(one.refusals).toEqual(['service_unavailable']);
      one.share.release();
      const two = sender(memory);
      two.share.resize(50_000);
      two.share.release();
      expect(two.refusals).toEqual([]);
    }
  });
});
