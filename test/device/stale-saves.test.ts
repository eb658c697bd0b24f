/** A person goes on saving from a dialog whose document a node has refused, or while Yjs fails to load. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { DeviceReplica } from '../../src/sdk/device/storage/device-replica.ts';
import { LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

async function openNote(settings: object) {
  const world = await LoneNode.withNotes({ strategy: 'multi-leader', ...settings });
  const server = world.client.database<Record<string, unknown>>('notes');
  const { rev } = await server.put({ _id: 'note', text: 'tea ham', n: 0 });
  const phone = world.phone('notes');
  await phone.notes.synced();
  return { ...phone, rev, server, world, sides: () => world.sidesOf<Note>('note') };
}

describe.each([{ resolver: 'merge' }, { resolver: 'text' }, { fields: { votes: 'counter' } }])(
  'under %j',
  (settings) => {
    async function refuseTwoEdits() {
      const scene = await openNote(settings);
      const { notes, offline, server } = scene;
      const validateBy = (code: string) =>
        server.update('_design/rules', () => ({ validate_doc_update: `function () { ${code} }` }));
      await validateBy("throw { forbidden: 'Closed.' };");
      let seen = (await notes.get('note'))!;
      await offline(async () => {
        for (const change of [{ n: 1 }, { text: 'refused' }]) seen = await notes.save(seen, change);
      });
      await notes.sent();
      expect(notes.sync.refused).toHaveLength(1);
      await validateBy('');
      return { ...scene, seen };
    }

    it('a second save keeps the first, although the base of the refused edits is purged', async () => {
      const { notes, rev, seen, sides, world } = await refuseTwoEdits();
      await world.post('/notes/_purge', { note: [rev] });
      await expect.poll(() => notes.get('note')).toBeUndefined();
      for (const change of [{ text: 'better' }, { n: 5 }]) await notes.save(seen, change);
      await notes.sent();
      expect(await sides()).toMatchObject([{ text: 'better', n: 5 }]);
    });

    it('an unchanged save merges the refused edits with a later change', async () => {
      const { notes, seen, server, sides } = await refuseTwoEdits();
      await server.update('note', (now) => ({ ...now, other: 1 }));
      await expect.poll(() => notes.get('note')).toMatchObject({ other: 1 });
      await notes.save(seen, {});
      await expect.poll(sides).toMatchObject([{ text: 'refused', n: 1, other: 1 }]);
    });
  },
);

it("a save without Yjs keeps another person's words under `latest`", async () => {
  const loading = vi.spyOn(DeviceReplica.prototype, 'loadRule').mockResolvedValue();
  onTestFinished(() => loading.mockRestore());
  const { notes, sides, world } = await openNote({ resolver: 'text', fields: { '*': 'latest' } });
  const seen = (await notes.get('note'))!;
  await world.client.database<Note>('notes').update('note', patch({ text: 'jam tea ham' }));
  await expect.poll(() => notes.get('note')).toMatchObject({ text: 'jam tea ham' });
  await notes.save(seen, { text: 'tea ham egg' });
  await notes.sent();
  expect(await sides()).toMatchObject([{ text: 'jam tea ham egg' }]);
});
