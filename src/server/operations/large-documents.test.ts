import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { parseDocument } from '../../core/document/document.ts';
import type { Caller } from './caller.ts';
import { canonicalizeLargeDocument } from './large-documents.ts';

const depthMax = 20;
const caller = {
  contentLimits: {},
  services: { http: { limits: { jsonDepthMax: depthMax } } },
};
const bodyOf = (document: object) => canonicalizeLargeDocument(caller as unknown as Caller, document);
const parsed = (document: object) =>
  parseDocument(document, { depthMax, documentIdBytesMax: 100, attachmentNameBytesMax: 100 });

it('makes the same body as for a short document, and lets other work run meanwhile', async () => {
  const items = Array.from({ length: 200_000 }, (_, number) => ({ text: 'é'.repeat(20), number }));
  const document = { _id: 'a', items, _replication_id: 'b', 10: 'ten' };
  let ticks = 0;
  let isMade = false;
  const making = bodyOf(document)?.finally(() => {
    isMade = true;
  });
  for (; !isMade; ticks += 1) await nextTick();
  expect(Buffer.compare((await making) as Uint8Array, parsed(document).body)).toBe(0);
  expect(ticks).toBeGreaterThan(5);
});

it('leaves short documents to the parser, and gives it the error of a long one to throw', async () => {
  expect(bodyOf({ a: 1 })).toBeUndefined();
  let deep: unknown = 'x'.repeat(300_000);
  for (let depth = 0; depth < depthMax; depth += 1) deep = [deep];
  expect(await bodyOf({ deep })).toMatchObject({ reason: 'The JSON is nested too deeply.' });
  expect(() => parsed({ deep })).toThrow('nested too deeply');
});
