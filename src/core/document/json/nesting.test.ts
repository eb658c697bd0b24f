import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { exceedsJsonDepth } from './nesting.ts';

function depthOf(value: unknown): number {
  return typeof value === 'object' && value !== null ? 1 + Math.max(0, ...Object.values(value).map(depthOf)) : 0;
}

test('the nesting of a text is that of its value, whatever its strings contain', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (inner) => {
      const value = ['\\', '"[[{', inner];
      const json = Buffer.from(JSON.stringify(value));
      expect(exceedsJsonDepth(json, depthOf(value))).toBe(false);
      expect(exceedsJsonDepth(json, depthOf(value) - 1)).toBe(true);
    }),
  );
});
