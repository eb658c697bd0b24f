/** The law: a tab replaces no words of another tab that it has not shown. Two devices on one storage are two tabs that hear nothing of each other. */

import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { DeviceReplica } from '../../src/sdk/device/storage/device-replica.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { LoneNode } from './lone-node.ts';

it.each([
  { settings: {}, hasYjs: true },
  { settings: { resolver: 'merge' }, hasYjs: true },
  { settings: { fields: { n: 'counter' } }, hasYjs: true },
  { settings: { resolver: 'text' }, hasYjs: true },
  { settings: { resolver: 'text' }, hasYjs: false },
] as const)('each word that two tabs type offline is in a side, under %j', async ({ hasYjs, settings }) => {
  if (!hasYjs) vi.spyOn(DeviceReplica.prototype, 'loadRule').mockResolvedValue();
  const world = await LoneNode.withNotes({ strategy: 'multi-leader', ...settings });
  const first = world.phone('notes');
  const second = world.phone('notes', { storage: first.storage });
  second.line.fetch = () => Promise.reject(new TypeError('no network'));

  /** Each tab has one editor, and types at its own end of the text. */
  async function openEditor({ notes }: typeof first, id: string, isDraft: boolean) {
    await notes.unsentEdits();
    const [draft, seen] = [notes.draft(id), (await notes.get(id))!];
    await draft.ready;
    let text = seen.text!;
    return async (type: (text: string) => string) => {
      text = type(isDraft ? draft.value!.text! : text);
      if (isDraft) draft.change({ text });
      await (isDraft ? draft.flush() : notes.save(seen, { text }));
    };
  }

  const turns = fc.array(fc.record({ tab: fc.nat(1), looks: fc.boolean() }), { minLength: 2, maxLength: 8 });
  const property = fc.property(fc.tuple(fc.boolean(), fc.boolean()), turns, async (areDrafts, steps) => {
    const { id } = await first.notes.add({ text: 'tea at six' });
    await first.notes.synced();
    const tabs = [first, second];
    const editors = await Promise.all(tabs.map((tab, at) => openEditor(tab, id, areDrafts[at]!)));
    await first.offline(async () => {
      for (const [at, { looks, tab }] of steps.entries()) {
        if (looks) await tabs[tab]!.notes.unsentEdits();
        await editors[tab]!((text) => (tab === 0 ? `w${at} ${text}` : `${text} w${at}`));
      }
    });
    await first.notes.sent();
    const sides = (await world.sidesOf<{ text: string }>(id)).map(({ text }) => text.split(' '));
    expect(new Set(sides.flat())).toEqual(new Set(['tea', 'at', 'six', ...steps.map((_, at) => `w${at}`)]));
    for (const words of sides) expect(words).toEqual([...new Set(words)]);
  });
  await fc.assert(property, { numRuns: sizeOfRun(25, 200) });
});
