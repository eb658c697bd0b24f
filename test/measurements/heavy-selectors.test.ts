import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';
import { holdMsMax, type MainThreadProbe, openMainThreadProbe, probeMissing } from '../end-to-end/main-thread.ts';

const harness = openHarness();
let probe: MainThreadProbe;
let node: TestNode;

async function send(method: string, path: string, body: object = {}): Promise<string> {
  const headers = { 'Content-Type': 'application/json' };
  return (await fetch(node.url + path, { method, headers, body: JSON.stringify(body) })).text();
}

const times = <Item>(length: number, item: (at: number) => Item) => Array.from({ length }, (_, at) => item(at));
const hardPattern = { text: { $regex: '(a?){100}$' } };

// skip: the probe reads the processor time of a thread from /proc.
describe.skipIf(probeMissing)('A selector that takes long', () => {
  beforeAll(async () => {
    probe = await openMainThreadProbe(harness);
    node = await harness.startNode({ environment: probe.environment });
    await send('PUT', '/db');
    await send('PUT', '/db/long', { text: 'a'.repeat(65_000), list: times(10_000, (at) => at) });
    await send('POST', '/db/_index', { index: { fields: ['other'] } });
  });
  afterAll(() => harness.close());

  const elements = { list: { $elemMatch: { $or: times(1_500, (at) => ({ $eq: 9_999 + at })) } } };
  const fields = Object.fromEntries(times(3_000, (at) => [`f${at}`, { $gt: at }]));
  const patterns = { $or: times(1_500, (at) => ({ text: { $regex: `^\\p{L}\\p{Lu}{0,200}a|${at}` } })) };
  it.each([
    ['a pattern', '/db/_find', { selector: hardPattern }, '"long"'],
    ['a pattern', '/db/_changes?filter=_selector', { selector: hardPattern }, '"long"'],
    ['a pattern', '/db/_sync', { selector: hardPattern }, 'aaaa'],
    [
      'a pattern',
      '/_replicate',
      { source: 'db', target: 'copy', create_target: true, selector: hardPattern },
      '"docs_written":1',
    ],
    ['conditions for each element', '/db/_find', { selector: elements }, '"long"'],
    ['a long $all', '/db/_find', { selector: { list: { $all: times(1_000, (at) => 9_999 - at) } } }, '"long"'],
    [
      'a long $in',
      '/db/_find',
      { selector: { text: { $nin: times(50_000, (at) => `é${(at * 7_919) % 50_000}`) } } },
      '"long"',
    ],
    ['thousands of fields', '/db/_explain', { selector: fields }, 'missing_indexes'],
    [
      'hundreds of patterns',
      '/db/_index',
      { index: { fields: ['text'], partial_filter_selector: patterns } },
      'created',
    ],
  ])('leaves the main thread free: %s in %s', async (_, path, body, expected) => {
    const held = await probe.longestHoldMs([node], async () => {
      expect(await send('POST', path, body)).toContain(expected);
    });
    expect(held).toBeLessThan(holdMsMax);
  });

  it('is refused at its limit of time, and the next one is answered', async () => {
    const selector = { $or: times(200, (at) => ({ text: { $regex: `(a?){200}b${at}` } })) };
    expect(await send('POST', '/db/_find', { selector })).toContain('selectorTimeMsMax');
    expect(await send('POST', '/db/_find', { selector: hardPattern })).toContain('"long"');
  }, 30_000);

  it.each([
    ['/db/_find', { sort: times(1_001, (at) => `f${at}`) }],
    ['/db/_changes?filter=_selector', { fields: times(1_001, (at) => `f${at}`) }],
  ])('is refused with too many names beside it: %s', async (path, names) => {
    expect(await send('POST', path, { selector: {}, ...names })).toContain('shownFieldsMax');
  });

  it('is refused if each of its conditions would copy a long name', async () => {
    const selector = { ['a'.repeat(50_000)]: { $or: times(1_000, (at) => at) } };
    expect(await send('POST', '/db/_explain', { selector })).toContain('selectorSizeMax');
  });
});
