/** `all()` against a stand-in for a node, whose answer breaks or has a damaged document. */

import { expect, it } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import type { ListOptions } from '../../src/sdk/client/types/client-types.ts';

interface Faults {
  /** The first answer ends behind so many rows. */
  readonly breaksAfter?: number | undefined;
  readonly damaged?: string;
}

const ids = ['A', 'B', '_design/x', 'c', 'd', 'e'];

/** @param found gets the ids, also those before a failure */
async function list(options: ListOptions, { breaksAfter, damaged }: Faults, found: string[] = []) {
  let requests = 0;
  const fetch = async (url: unknown) => {
    const query = new URL(String(url)).searchParams;
    const rows = ids
      .filter((id) => id >= JSON.parse(query.get('startkey') ?? '""'))
      .slice(Number(query.get('skip')))
      .slice(0, Number(query.get('limit') ?? Infinity))
      .map((id) => JSON.stringify(id === damaged ? { id, error: 'damaged_data' } : { id, doc: { _id: id } }));
    requests += 1;
    const isBroken = requests === 1 && breaksAfter !== undefined;
    const lines = isBroken ? rows.slice(0, breaksAfter).join(',\n') : `${rows.join(',\n')}\n]}`;
    return new Response(`{"rows":[\n${lines}\n`);
  };
  const notes = connect('http://127.0.0.1', { fetch }).database('notes');
  for await (const document of notes.all(options)) found.push(document._id);
  return found;
}

it('skips and limits a list alike, wherever its answer breaks', async () => {
  const checks: Promise<void>[] = [];
  for (const designs of [true, false])
    for (const skip of [0, 1, 3, 7])
      for (const limit of [undefined, 0, 1, 2, 6])
        for (const breaksAfter of [undefined, 0, 1, 2, 3, 6]) {
          const listed = ids.filter((id) => designs || id !== '_design/x');
          const found = list({ designs, skip, ...(limit !== undefined && { limit }) }, { breaksAfter });
          checks.push(expect(found).resolves.toEqual(listed.slice(skip).slice(0, limit)));
        }
  await Promise.all(checks);
});

it('fails at a damaged document and names it, so that a program can go on behind it', async () => {
  const found: string[] = [];
  await expect(list({}, { damaged: 'c' }, found)).rejects.toMatchObject({
    status: 500,
    error: 'damaged_data',
    reason: expect.stringContaining('"c"'),
  });
  expect(found).toEqual(['A', 'B', '_design/x']);
  for (const designs of [true, false])
    expect(await list({ startKey: 'c', skip: 1, designs }, { damaged: 'c' })).toEqual(['d', 'e']);
});
