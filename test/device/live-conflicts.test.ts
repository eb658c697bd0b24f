/** The law: with `conflicts: true`, each row of a query equals `get` with that option, on a device and on a client. */

import { expect, it, onTestFinished } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { Doc } from '../../src/sdk/client/client.ts';
import { collect, upTo } from '../client/scene.ts';
import { LoneNode } from './lone-node.ts';
import type { Note } from './world.ts';

it.for([1, 2, 3])('follows conflicts that come and go, also where the winner stays (seed %i)', async (seed) => {
  const random = new SeededRandom(seed);
  const world = await LoneNode.withNotes({ strategy: 'multi-leader' });
  const remote = world.client.database<Note>('notes');
  const sources = [remote, world.phone('notes').notes];
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const query = { selector: { n: { $gte: 0 } }, conflicts: true };
  const shown: (readonly Doc<Note>[])[] = [];
  sources.forEach(async (source, at) => {
    for await (const rows of source.live(query, { signal: stop.signal })) shown[at] = rows;
  });
  const ids = ['a', 'b'];
  for (const n of upTo(20)) {
    const _id = random.pick(ids);
    const [loser] = (await remote.get(_id, { conflicts: true }))?._conflicts ?? [];
    const _rev = `1-${random.pick([...'0123456789'])}${String(n).padStart(31, '0')}`;
    if (loser && random.chance(0.5)) await remote.remove({ _id, _rev: loser });
    else await world.post('/notes/_bulk_docs', { new_edits: false, docs: [{ _id, _rev, n }] });
    const expected = (await Promise.all(ids.map((id) => remote.get(id, { conflicts: true })))).filter(Boolean);
    await expect.poll(() => shown, { interval: 2 }).toEqual([expected, expected]);
    for (const source of sources) expect(await collect(source.find(query))).toEqual(expected);
  }
});
