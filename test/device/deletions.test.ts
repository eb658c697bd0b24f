/** A deletion meets an edit that was made at the same time, on devices and at a node. */

import { describe, expect, it } from 'vitest';
import {
  type Card,
  type Cards,
  fields,
  noNetwork,
  pullsOnly,
  RuledWorld,
  shownBy,
  soon,
  strategies,
  vote,
} from './ruled-world.ts';

const world = new RuledWorld();
const latest = { ...fields, _deleted: 'latest' } as const;
const dayMs = 86_400_000;

type Person = Awaited<ReturnType<typeof world.person>>;

const removeCard = async (cards: Pick<Cards, 'get' | 'remove'>) => cards.remove((await cards.get('a'))!);
const remove = (person: Person) => person.tab(noNetwork, removeCard);

async function syncAll(...people: Person[]) {
  for (const person of people) expect(await person.sync()).toEqual([]);
}

async function expectEverywhere(shows: (card: Card) => Promise<void>, people: Person[], card: Card) {
  await shows(card);
  await syncAll(...people);
  await shows(card);
  for (const person of people) expect(await person.shown()).toEqual(card);
}

describe.each(strategies)('in a %s database', (strategy) => {
  it.each(['deletion', 'edit'])('a card that stays keeps all its counts, if the %s arrives first', async (first) => {
    const { name, remote, shows } = await world.board({ strategy, fields }, { votes: 3, labels: ['old'] });
    const ben = await world.person(name);
    await remote.patch('a', { increment: { votes: 10 } });
    const ann = await world.person(name);
    await ben.edit(vote);
    await ann.edit((card) => ({ ...vote(card), labels: ['red'] }));
    world.letTimePass();
    await remove(ann);
    await syncAll(...(first === 'edit' ? [ben, ann] : [ann, ben]));
    await expectEverywhere(shows, [ann, ben], { votes: 15, labels: ['red'] });
  });

  it.each(['deletion', 'edit'])(
    'so it does if a new device deletes a default, and the %s arrives first',
    async (first) => {
      const { name, shows } = await world.emptyBoard({ strategy, fields });
      const [ann, ben] = [await world.person(name, { isNew: true }), await world.person(name)];
      for (const person of [ann, ben]) await person.tab(noNetwork, (cards) => cards.seed([{ _id: 'a', votes: 3 }]));
      await syncAll(ben);
      for (const person of [ann, ann, ben]) await person.edit(vote);
      await remove(ann);
      await syncAll(...(first === 'edit' ? [ben, ann] : [ann, ben]));
      await expectEverywhere(shows, [ann, ben], { votes: 6 });
    },
  );

  describe.each([{ rules: fields }, { rules: latest }])('with the rule $rules._deleted for deletions,', ({ rules }) => {
    it.each(['has missed', 'has got'])('a save after a deletion keeps the votes that its device %s', async (got) => {
      const { name, remote, shows } = await world.board({ strategy, fields: rules }, { votes: 3, labels: [] });
      const ann = await world.person(name);
      let line = noNetwork;
      await ann.tab(
        (...request) => line(...request),
        async (cards) => {
          const seen = (await cards.get('a'))!;
          if (got === 'has got') line = pullsOnly;
          await remote.patch('a', { increment: { votes: 1 }, set: { labels: ['red'] } });
          if (got === 'has got') await expect.poll(() => cards.get('a'), soon).toMatchObject({ votes: 4 });
          await removeCard(remote);
          line = pullsOnly;
          await expect.poll(() => cards.get('a'), soon).toBeUndefined();
          world.letTimePass();
          await cards.save(seen, { title: 'oat' });
          await cards.save(seen, { title: 'oat milk', votes: 4 });
        },
      );
      await syncAll(ann);
      await expectEverywhere(shows, [ann], { title: 'oat milk', votes: 5, labels: ['red'] });
    });
  });

  it('a card that is written anew gets nothing from the tombstone of another deleter', async () => {
    const { name, remote, shows } = await world.board({ strategy, fields }, { votes: 0 });
    const ben = await world.person(name);
    await ben.edit(() => ({ labels: ['deleted'] }));
    await remove(ben);
    for (const col of ['todo', 'doing', 'done']) await remote.patch('a', { set: { col } });
    await removeCard(remote);
    await syncAll(ben);
    await remote.put({ _id: 'a', votes: 0 });
    await world.node.databases.get(name).conflictsSettled();
    await expectEverywhere(shows, [ben], { votes: 0 });
  });

  describe.each(['deletion', 'edit'])('under `_deleted: latest`, if the %s arrives first,', (first) => {
    it.each(['deletion', 'edit'])('the later %s wins', async (later) => {
      const { name, shows } = await world.board({ strategy, fields: latest }, { votes: 0, col: 'todo' });
      const [ben, cleo] = [await world.person(name, { errorMs: dayMs }), await world.person(name, { errorMs: -dayMs })];
      const steps = [() => ben.edit(() => ({ col: 'done' })), () => cleo.edit(vote).then(() => remove(cleo))];
      for (const step of later === 'edit' ? steps.reverse() : steps) {
        await step();
        world.letTimePass();
      }
      await syncAll(...(first === 'edit' ? [ben, cleo] : [cleo, ben]));
      await expectEverywhere(shows, [ben, cleo], later === 'edit' ? { votes: 1, col: 'done' } : {});
    });
  });

  it('counts a vote that had lost to a deletion, once a later edit brings the card back', async () => {
    const { name, remote, shows } = await world.board({ strategy, fields: latest }, { votes: 0 });
    const [ann, ben] = [await world.person(name), await world.person(name)];
    for (const step of [() => ann.edit(vote), () => removeCard(remote), () => ben.edit(vote)]) {
      await step();
      world.letTimePass();
    }
    await syncAll(ann);
    await shows({});
    await syncAll(ben);
    await expectEverywhere(shows, [ann, ben], { votes: 2 });
  });

  it.each(['deletion', 'vote'])('so it does after a save of the deleter, if the %s arrives first', async (first) => {
    const { name, remote, shows } = await world.board({ strategy, fields: latest }, { votes: 0 });
    const source = "function (card) { if (card.votes > 1) throw { forbidden: 'no' }; }";
    await remote.put({ _id: '_design/rules', validate_doc_update: source } as never);
    const [ann, ben] = [await world.person(name), await world.person(name)];
    await ben.edit(vote);
    world.letTimePass();
    let line = noNetwork;
    await ann.tab(
      (...request) => line(...request),
      async (cards) => {
        const seen = (await cards.get('a'))!;
        await cards.remove(seen);
        if (first === 'vote') await syncAll(ben);
        line = (_, send) => send();
        await cards.synced();
        await syncAll(ben);
        await shows({});
        await cards.synced();
        world.letTimePass();
        await cards.save(seen, { title: 'oat' });
      },
    );
    await syncAll(ann);
    await expectEverywhere(shows, [ann, ben], { title: 'oat', votes: 1 });
  });
});

const settings = { strategy: 'multi-leader', fields: latest } as const;

it('keeps its own later deletion on a device that pulls the earlier edit', async () => {
  const { name, remote, shows } = await world.board(settings, { col: 'todo' });
  const cleo = await world.person(name);
  await remote.patch('a', { set: { col: 'done' } });
  await remote.put({ _id: 'b' });
  world.letTimePass();
  await remove(cleo);
  await cleo.tab(pullsOnly, async (cards) => {
    await expect.poll(() => cards.get('b'), soon).toBeDefined();
    expect(await shownBy(cards)).toEqual({});
  });
  await syncAll(cleo);
  await shows({});
});

it('is not undone by an upgrade', async () => {
  const { name, remote, shows } = await world.board({ ...settings, fields }, { votes: 1 });
  const ann = await world.person(name, { upgrade: (card) => ({ col: 'todo', ...card }) });
  await ann.tab(noNetwork, async (cards) => cards.put((await cards.get('a'))!));
  await removeCard(remote);
  await syncAll(ann);
  await expectEverywhere(shows, [ann], {});
});

it.each([
  ['stays with all votes', fields, { votes: 5 }],
  ['goes by the time of the deletion', latest, {}],
] as const)('a card that was voted and deleted before the device heard of the rules %s', async (_, rules, card) => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 3 });
  const ann = await world.person(name);
  await world.configure(name, { fields: rules });
  await ann.edit(vote);
  world.letTimePass();
  await remote.patch('a', { increment: { votes: 1 } });
  world.letTimePass();
  await remove(ann);
  await syncAll(ann);
  await expectEverywhere(shows, [ann], card);
});

it('deletes no card when the rule is set later', async () => {
  const { name, remote, shows } = await world.board({ ...settings, fields }, { votes: 0 });
  const ben = await world.person(name);
  await ben.edit(vote);
  world.letTimePass();
  await removeCard(remote);
  await syncAll(ben);
  await world.configure(name, { fields: latest });
  await expectEverywhere(shows, [ben], { votes: 1 });
});

it.each(['deletion', 'edit'])('keeps the card if the %s has no time, as from PouchDB', async (timeless) => {
  const { name, remote, shows } = await world.board(settings, { col: 'todo' });
  const [person, { _rev }] = [await world.person(name), (await remote.get('a'))!];
  const made = timeless === 'edit' ? { col: 'done' } : { _deleted: true };
  const docs = [{ _id: 'a', _revisions: { start: 2, ids: ['b'.repeat(32), _rev.slice(2)] }, ...made }];
  const init = { method: 'POST', headers: { 'content-type': 'application/json' } };
  if (timeless === 'deletion') await person.edit(() => ({ col: 'done' }));
  world.letTimePass();
  await world.fetch(`/${name}/_bulk_docs`, { ...init, body: JSON.stringify({ docs, new_edits: false }) });
  world.letTimePass();
  if (timeless === 'edit') await remove(person);
  await syncAll(person);
  await expectEverywhere(shows, [person], { col: 'done' });
});

it.each([
  ['without a further write', []],
  ['whose value has changed and returned', ['done', 'todo']],
])('a removal meets a later revision %s', async (_, cols) => {
  const { name, remote, shows } = await world.board({ ...settings, fields }, { col: 'todo' });
  await remote.patch('a', { increment: { votes: 1 } });
  const ann = await world.person(name);
  const seen = (await ann.tab(noNetwork, (cards) => cards.get('a')))!;
  await remote.put((await remote.get('a'))!);
  for (const col of cols) await remote.patch('a', { set: { col } });
  await syncAll(ann);
  const outcome = await ann.tab(noNetwork, (cards) => cards.remove(seen).catch((error) => error));
  expect(outcome.error).toBe(cols.length > 0 ? 'conflict' : undefined);
  await syncAll(ann);
  await shows(cols.length > 0 ? { col: 'todo', votes: 1 } : {});
});
