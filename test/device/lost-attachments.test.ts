/**
 * The law: a file that a restore has taken comes back with its author's device, whatever another person has done meanwhile on a
 * device that never fetched it. Only `withoutMissingAttachments` gives the file up. That person's edits are stored or listed.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { memoryStorage } from '../../src/sdk/device/device.ts';
import { collect, upTo } from '../client/scene.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

type Phone = ReturnType<LoneNode['phone']>;

const allSettings = [{ resolver: 'keep' }, { resolver: 'merge' }, { fields: { n: 'counter' } }];
const noNetwork = () => Promise.reject(new TypeError('no network'));

async function retryAll({ notes }: Phone, error?: string): Promise<void> {
  for (const refused of notes.sync.refused) if (refused.error === (error ?? refused.error)) await notes.retry(refused);
}

/** Anna has attached a photo after the backup, and Ben's device has seen that. A device is open only during a session. */
async function sharePhoto(world: LoneNode, settings: object) {
  const storages = { anna: memoryStorage(), ben: memoryStorage() };
  const session = async (
    person: keyof typeof storages,
    isOnline: boolean,
    work?: (phone: Phone) => Promise<unknown>,
  ) => {
    const phone = world.phone('notes', { storage: storages[person] });
    if (isOnline) await phone.notes.synced();
    else phone.line.fetch = noNetwork;
    await phone.notes.unsentEdits();
    await work?.(phone);
    if (isOnline) await phone.notes.synced();
    const { refused } = phone.notes.sync;
    await phone.device.close();
    return refused;
  };
  const restore = async (docs: object[]) => {
    await world.client.deleteDatabase('notes');
    await world.client.createDatabase('notes', { strategy: 'multi-leader', ...settings });
    await world.post('/notes/_bulk_docs', { new_edits: false, docs });
  };
  const remote = world.client.database<Note>('notes');
  await restore([]);
  await session('anna', true, ({ notes }) => notes.put({ _id: 'a', title: 'tea' }));
  const backup = await collect(remote.all());
  await session('anna', true, async ({ notes }) => notes.attach((await notes.get('a'))!, 'photo', new Blob(['cat'])));
  await session('ben', true);
  return { backup, remote, restore, session };
}

it.each(allSettings)("Anna's photo and Ben's edits outlast a restore, under %j", async (settings) => {
  const world = await LoneNode.withNotes({});
  const calls = fc.array(fc.constantFrom('update', 'save', 'lost', 'missing_stub', 'give up'), { maxLength: 3 });
  const sessions = fc.array(fc.record({ isOnline: fc.boolean(), calls }), { minLength: 1, maxLength: 5 });
  const property = fc.property(fc.boolean(), sessions, async (isInBackup, story) => {
    const { backup, restore, session } = await sharePhoto(world, settings);
    await restore(isInBackup ? backup : []);
    const fields: string[] = [];
    let isGivenUp = false;
    const newField = () => {
      fields.push(`f${fields.length}`);
      return { [fields.at(-1)!]: true };
    };
    for (const { calls, isOnline } of story)
      await session('ben', isOnline, async (ben) => {
        for (const call of calls) {
          const [refused] = ben.notes.sync.refused;
          if (call === 'update') await ben.notes.update('a', patch(newField()));
          else if (call === 'give up' && refused?.error === 'missing_stub') {
            isGivenUp = true;
            await ben.notes.retry(refused, { withoutMissingAttachments: true });
          } else if (call !== 'save') await retryAll(ben, call);
          else if (refused) await ben.notes.save(refused.document, newField());
        }
      });
    await session('ben', true);
    await session('anna', true);
    const waiting = await session('ben', true, retryAll);
    const listed = await session('ben', true, async ({ notes }) => {
      for (const each of isGivenUp ? waiting : []) await notes.retry(each, { withoutMissingAttachments: true });
    });
    expect(listed).toEqual([]);
    const sides = await world.sidesOf<{ _rev: string; _attachments?: object }>('a');
    expect(sides.flatMap(Object.keys)).toEqual(expect.arrayContaining(fields));
    if (isGivenUp) return;
    expect(sides.flatMap(Object.keys)).toContain('_attachments');
    const { _rev } = sides.find(({ _attachments }) => _attachments)!;
    expect(await (await world.fetch(`/notes/a/photo?rev=${_rev}`)).text()).toBe('cat');
  });
  await fc.assert(property, { numRuns: sizeOfRun(20, 200) });
});

it.each([
  ['unsent', false],
  ['lost', true],
])('Ben can give the photo up, and his %s edit keeps his own file and all counts', async (_, isOnline) => {
  const world = await LoneNode.withNotes({});
  const { backup, remote, restore, session } = await sharePhoto(world, { fields: { n: 'counter' } });
  await session('ben', isOnline, async ({ notes }) => {
    await notes.update('a', patch({ n: 1 }));
    await notes.attach((await notes.get('a'))!, 'receipt', new Blob(['paid']));
  });
  await restore(backup);
  await remote.update('a', patch({ n: 10 }));
  const refused = (await session('ben', true, retryAll)).find(({ document }) => document._attachments?.receipt)!;
  expect(refused).toMatchObject({ error: 'missing_stub', document: { _attachments: { photo: {} } } });
  await session('ben', true, ({ notes }) => notes.retry(refused, { withoutMissingAttachments: true }));
  const sides = await world.sidesOf<Note & { _attachments?: object }>('a');
  expect(sides.map(({ _attachments = {}, n }) => [n, Object.keys(_attachments)])).toEqual([[11, ['receipt']]]);
});

describe.each(allSettings)('under %j', (settings) => {
  it.each([false, true])(
    'an edit that gives the photo up follows the restored version. It was sent: %s',
    async (isSent) => {
      const world = await LoneNode.withNotes({});
      const { backup, restore, session } = await sharePhoto(world, settings);
      await session('ben', isSent, ({ notes }) => notes.update('a', patch({ title: 'milk' })));
      await restore(backup);
      const refused = (await session('ben', true, retryAll)).find(({ document }) => document.title === 'milk')!;
      await session('ben', true, ({ notes }) => notes.retry(refused, { withoutMissingAttachments: true }));
      expect([await world.sidesOf('a'), await session('ben', true)]).toMatchObject([[{ title: 'milk' }], []]);
    },
  );

  it('a retry gives up no photo that has come back since the refusal', async () => {
    const world = await LoneNode.withNotes({});
    const { backup, restore, session } = await sharePhoto(world, settings);
    await session('ben', false, ({ notes }) => notes.update('a', patch({ title: 'milk' })));
    await restore(backup);
    await session('ben', true);
    await session('anna', true);
    await session('ben', true, ({ notes }) => notes.retry(notes.sync.refused[0]!, { withoutMissingAttachments: true }));
    expect(await world.sidesOf('a')).toMatchObject([{ title: 'milk', _attachments: { photo: { length: 3 } } }]);
  });

  it('two people who each have one file of a lost version bring both back', async () => {
    const world = await LoneNode.withNotes({});
    const { backup, remote, restore, session } = await sharePhoto(world, settings);
    await session('ben', true, async ({ notes }) =>
      notes.attach((await notes.get('a'))!, 'receipt', new Blob(['paid'])),
    );
    await session('anna', true);
    await restore(backup);
    expect(await session('ben', true, retryAll)).toMatchObject([{ error: 'missing_stub' }]);
    await session('anna', true, async ({ notes }) => {
      const refused = notes.sync.refused[0]!;
      expect(await notes.refusedAttachment(refused, 'receipt')).toBeUndefined();
      await notes.attach((await notes.get('a'))!, 'photo', (await notes.refusedAttachment(refused, 'photo'))!);
    });
    expect([await session('ben', true, retryAll), await session('anna', true)]).toEqual([[], []]);
    const textOf = async (name: string) => (await remote.attachment('a', name))?.text();
    expect([await textOf('photo'), await textOf('receipt')]).toEqual(['cat', 'paid']);
  });
});

it('a retry waits for no file from a history that the node has forgotten', async () => {
  const world = await LoneNode.withNotes({});
  const { remote, session } = await sharePhoto(world, {});
  await session('ben', false, ({ notes }) => notes.update('a', patch({ text: 'milk' })));
  await remote.attach((await remote.get('a'))!, 'photo', new Blob(['dog']));
  for (const n of upTo(1_100)) await remote.update('a', patch({ n }));
  await world.node.databases.get('notes').compact();
  expect(await session('ben', true, retryAll)).toEqual([]);
  expect(await world.sidesOf('a')).toContainEqual(expect.objectContaining({ text: 'milk' }));
});

it('the retry of an undo keeps a photo that has come back since its refusal', async () => {
  const world = await LoneNode.withNotes({});
  const { remote, session } = await sharePhoto(world, { resolver: 'last-write-wins' });
  await session('ben', true, async ({ notes }) => {
    const seen = (await notes.get('a'))!;
    await notes.remove(seen);
    await notes.synced();
    await world.node.databases.get('notes').compact();
    await notes.save(seen, { text: 'milk' });
  });
  await remote.attach(await remote.put({ _id: 'a' }), 'photo', new Blob(['cat']));
  await session('ben', true, retryAll);
  expect(await world.sidesOf('a')).toMatchObject([{ text: 'milk', _attachments: { photo: { length: 3 } } }]);
});
