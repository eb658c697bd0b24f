import { expect, it } from 'vitest';
import { failure } from '../../errors/errors.ts';
import type { IndexRowQuery, IndexSnapshot } from '../../services/indexes.ts';
import { scanIndexRows } from './scan-index-rows.ts';

it.each([
  ['every document moves ahead of it', true],
  ['its read is interrupted', false],
])('a scan of more ids than it remembers gives each once, although %s', async (_, isMoving) => {
  const stored = [...'abcdefg'];
  async function* rows({ after, limit }: IndexRowQuery) {
    const [last = -1] = (after?.key ?? []) as number[];
    const present = stored.flatMap((id, at) => (at > last ? JSON.stringify({ id, key: [at] }) : []));
    for (const [at, row] of present.slice(0, limit).entries()) {
      if (!isMoving && at === 2) throw failure('service_unavailable');
      yield [row];
    }
  }
  const options = { ranges: [{ low: [], high: [] }], descending: false, after: undefined, first: 2 };
  let found = '';
  for await (const { id } of scanIndexRows({ rows } as unknown as IndexSnapshot, options, 2)) {
    if (isMoving && !found.includes(id)) stored.push(id);
    found += id;
  }
  expect(found).toBe('abcdefg');
});
