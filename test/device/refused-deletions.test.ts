/** A person edits a document offline and then deletes it. A node gets only the deletion, and refuses it. */

import { describe, expect, it } from 'vitest';
import type { Settings } from '../../src/sdk/client/types/client-types.ts';
import { type Cards, editCard, fields, noNetwork, pullsOnly, RuledWorld, shownBy, vote } from './ruled-world.ts';

const world = new RuledWorld();
const validate_doc_update = 'function (d) { if (d._deleted) throw { forbidden: "no deletions" }; }';
const removeCard = async (cards: Cards) => cards.remove((await cards.get('a'))!);

async function refusedDeletion(settings: Settings, selector?: { col: string }) {
  const board = await world.board(settings, { votes: 1, col: 'todo' });
  const design = await board.remote.put({ _id: '_design/rules', validate_doc_update } as never);
  const ann = await world.person(board.name, selector && { selector });
  await ann.tab(noNetwork, async (cards) => {
    await editCard(cards, (card) => ({ ...vote(card), title: 'new' }));
    await cards.attach((await cards.get('a'))!, 'a.txt', new Blob(['content']));
  });
  await ann.tab(noNetwork, removeCard);
  const [refused, ...others] = await ann.sync();
  expect(others).toEqual([]);
  expect(refused).toMatchObject({ document: { _deleted: true }, deletedEdit: { document: { title: 'new' } } });
  expect(await ann.shown()).toEqual({ votes: 1, col: 'todo' });
  return { ...board, ann, design, refused: refused! };
}

describe.for<[string, Settings, { col: string }?]>([
  ['without rules', {}],
  ['under fields', { strategy: 'multi-leader', fields }],
  ['in a view', { strategy: 'leaderless', resolver: 'merge' }, { col: 'todo' }],
])('the edit before a refused deletion %s', ([, settings, selector]) => {
  it('reaches the node with its file at a retry, also after a second refusal', async () => {
    const { ann, refused, remote } = await refusedDeletion(settings, selector);
    await ann.tab(noNetwork, (cards) => cards.retry(refused));
    const edit = (await ann.sync())[0]!.deletedEdit!;
    await ann.tab(noNetwork, async (cards) => {
      expect(await (await cards.refusedAttachment(edit, 'a.txt'))?.text()).toBe('content');
      await cards.retry(edit);
    });
    expect(await ann.sync()).toEqual([]);
    const { _attachments, ...card } = await shownBy(remote);
    expect(card).toEqual({ votes: 2, col: 'todo', title: 'new' });
    expect(await (await remote.attachment('a', 'a.txt'))?.text()).toBe('content');
  });

  it('goes with the document when a node takes the retried deletion', async () => {
    const { ann, design, refused, remote, shows } = await refusedDeletion(settings, selector);
    await remote.remove(design);
    await ann.tab(noNetwork, (cards) => cards.retry(refused));
    expect(await ann.sync()).toEqual([]);
    await shows({});
  });
});

it('counts each vote once, if the deleted version has merged the vote of another person', async () => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader', fields }, { votes: 0 });
  await remote.put({ _id: '_design/rules', validate_doc_update } as never);
  const ann = await world.person(name);
  await ann.edit(vote);
  await remote.patch('a', { increment: { votes: 10 } });
  await ann.tab(pullsOnly, async (cards) => {
    await expect.poll(() => shownBy(cards)).toEqual({ votes: 11 });
    await editCard(cards, vote);
    await removeCard(cards);
  });
  const [refused] = await ann.sync();
  await ann.tab(noNetwork, (cards) => cards.retry(refused!.deletedEdit!));
  expect(await ann.sync()).toEqual([]);
  await shows({ votes: 12 });
});

it('lists no edit if the node has the deleted version, or has never had the document', async () => {
  const { name, remote } = await world.board({});
  await remote.put({ _id: '_design/rules', validate_doc_update } as never);
  const ann = await world.person(name);
  await ann.tab(noNetwork, async (cards) => {
    await removeCard(cards);
    await cards.remove(await cards.put({ _id: 'b', title: 'regretted' }));
  });
  expect((await ann.sync()).map(({ deletedEdit }) => deletedEdit)).toEqual([undefined, undefined]);
});
