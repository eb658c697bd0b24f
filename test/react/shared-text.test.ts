/** `useSharedText` gives a text that saves, whatever React and the device do to it. */

import { expect, it } from 'vitest';
import { Doc } from 'yjs';
import { yjsDocToBodyFields } from '../../src/core/document/text/shared-text.ts';
import { newcomer } from '../device/people-world.ts';
import { ReactWorld, shown } from './react-world.ts';

const world = new ReactWorld(1);

async function scene(fields: object) {
  const person = newcomer();
  const rows = await world.database([person]);
  await rows.put({ _id: 'a', ...fields });
  const page = await world.page(person, rows.name);
  await page.evaluate('db().synced()');
  return { page, rows };
}

it.each(['visible', 'hidden'])(
  'keeps its text while Activity hides it, and closes it when it goes %s',
  async (mode) => {
    const { page, rows } = await scene({ text: 'tea' });
    await page.evaluate(`show = (mode) => page.probeInActivity(mode,
    { open: (hooks) => hooks.useSharedText(db(), 'a') }, { draft: (hooks) => hooks.useDraft(db(), 'a') }); show('visible')`);
    await shown(page, 'page.latest.open.text?.shared.toString()').toBe('tea');
    await page.evaluate(`bound = page.latest.open.text; show('hidden')`);
    await rows.update('a', (now) => ({ ...now, text: 'tea ham' }));
    await shown(page, 'page.latest.draft.value.text').toBe('tea ham');
    await page.evaluate(`show('visible')`);
    await page.evaluate(`bound.shared.insert(0, 'hot ')`);
    await expect.poll(() => rows.get('a')).toMatchObject({ text: 'hot tea ham' });
    expect(await page.evaluate('bound === page.latest.open.text')).toBe(true);
    await page.evaluate(`show('${mode}'); page.render()`);
    await shown(page, '[bound.doc.isDestroyed, page.counts().drafts]').toEqual([true, 0]);
  },
);

it('takes a name in place of a function that gives it', async () => {
  const { page } = await scene({});
  await page.evaluate(`page.probe({ open: (hooks) => hooks.useSharedText(db(), 'a', { author: 'Anna' }) })`);
  await shown(page, 'page.latest.open.text?.shared.length').toBe(0);
  await page.evaluate(`page.latest.open.text.replace('tea')`);
  expect(await page.evaluate('page.latest.open.text.changes({ since: 0, version: 1 })')).toMatchObject([
    { by: 'Anna' },
  ]);
});

it('opens a new text when a dismissed edit had deleted a shape', async () => {
  const doc = new Doc();
  doc.getMap('shapes').set('circle', 1);
  const { page, rows } = await scene(yjsDocToBodyFields(doc));
  await rows.put({ _id: '_design/rules', validate_doc_update: `function () { throw { forbidden: 'Closed.' }; }` });
  await page.evaluate(`page.probe({ open: (hooks) => hooks.useSharedText(db(), 'a') });
    shapes = () => page.latest.open.text?.doc.getMap('shapes')`);
  await shown(page, 'shapes()?.size').toBe(1);
  await page.evaluate(`shapes().delete('circle')`);
  await shown(page, 'page.latest.open.error?.message').toBe('Closed.');
  await page.evaluate('db().dismiss(db().sync.refused[0])');
  await shown(page, '[shapes().toJSON(), shapes().doc.isDestroyed]').toEqual([{ circle: 1 }, false]);
});
