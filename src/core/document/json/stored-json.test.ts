import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { parseLosslessJson, stringifyLosslessJson } from './lossless-json.ts';
import { parseStoredJson } from './stored-json.ts';

it("reads what the nodes' reader does", async () => {
  const awkward = fc.constantFrom('"\\\\"', '"\\"12345678901234567890"', '0.10000000000000001', '{"__proto__":1e-999}');
  await fc.assert(
    fc.property(fc.array(fc.oneof(fc.json(), fc.bigInt().map(String), awkward)), (values) => {
      const text = `[${values.join()}]`;
      expect(stringifyLosslessJson(parseStoredJson(text))).toBe(
        stringifyLosslessJson(parseLosslessJson(Buffer.from(text))),
      );
    }),
  );
});
