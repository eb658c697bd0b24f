/** The rules of `fields` hold for devices: each edit counts once on every way that it takes to a node. */

import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { StorageFullError } from '../../src/sdk/device/ports/storage.ts';
import { sizeOfRun } from '../runner/cases.ts';
import {
  type Card,
  type Cards,
  editCard,
  fields,
  type Line,
  noNetwork,
  pullsOnly,
  RuledWorld,
  shownBy,
  soon,
  strategies,
  vote,
} from './ruled-world.ts';

const world = new RuledWorld();
const stories = sizeOfRun(1, 40);
const dayMs = 86_400_000;

function gate() {
  let resolve!: () => void;
  const promise = new Promise<void>((open) => {
    resolve = open;
  });
  return { promise, resolve };
}

const until = (holds: () => unknown) => expect.poll(holds, soon).toBeTruthy();
const showing = (cards: Cards, card: Card) => expect.poll(() => shownBy(cards), soon).toEqual(card);
const refusing: Line = async (url, send) =>
  url.endsWith('/_bulk_docs') ? Response.json([{ id: 'a', error: 'forbidden', reason: 'Not now.' }]) : send();

describe.each(strategies)('in a %s database', (strategy) => {
  const settings = { strategy, fields };

  it('counts both votes, keeps both labels and the later column, already before the push', async () => {
    const { name, shows } = await world.board(settings, { votes: 10, labels: [], col: 'todo' });
    const ann = await world.person(name, { errorMs: dayMs });
    const ben = await world.person(name, { errorMs: -dayMs, resolver: 'merge' });
    await ann.edit(() => ({ votes: 9, labels: ['red'], col: 'doing' }));
    world.letTimePass();
    await ben.edit(() => ({ votes: 9, labels: ['blue'], col: 'done' }));
    world.letTimePass();
    await ann.sync();
    const merged = { votes: 8, labels: expect.toSatisfy((all) => `${all.toSorted()}` === 'blue,red'), col: 'done' };
    await ben.tab(pullsOnly, (cards) => showing(cards, merged));
    await ben.sync();
    await shows(merged);
    await ann.edit(() => ({ col: 'archive' }));
    await ann.sync();
    await ann.tab(undefined, async (cards) => {
      await showing(cards, { ...merged, col: 'archive' });
      await cards.remove((await cards.get('a'))!);
      await cards.sent();
    });
    await shows({});
  });

  it('adds no side for `updatedAt`, and shows the later one', async () => {
    const { name, shows } = await world.board(settings, { updatedAt: 0 });
    const [ann, ben] = [await world.person(name, { errorMs: dayMs }), await world.person(name)];
    for (const round of [1, 2, 3]) {
      await ann.edit(() => ({ title: `${round}`, updatedAt: 2 * round }));
      world.letTimePass();
      await ben.edit(() => ({ col: `${round}`, updatedAt: 2 * round + 1 }));
      for (const person of round === 2 ? [ann, ben, ann] : [ben, ann, ben]) await person.sync();
      await shows({ title: `${round}`, col: `${round}`, updatedAt: 2 * round + 1 });
    }
  });

  it('counts ten pairs of simultaneous votes', async () => {
    const { name, shows } = await world.board(settings, { votes: 0 });
    const [ann, ben] = [await world.person(name), await world.person(name)];
    await ann.tab(undefined, (one) =>
      ben.tab(undefined, async (other) => {
        for (let left = 10; left > 0; left--)
          await Promise.all([one, other].map((cards) => editCard(cards, vote).then(() => cards.sent())));
        for (const cards of [one, other]) await showing(cards, { votes: 20 });
      }),
    );
    await shows({ votes: 20 });
  });

  it.each(Array.from({ length: stories }, (_, at) => at))(
    'reaches the sum in story %i of three devices',
    async (at) => {
      const random = new SeededRandom(100 * strategies.indexOf(strategy) + at);
      const { name, remote, shows } = await world.board(settings, { votes: 0, labels: [] });
      const people = [];
      for (const errorMs of [0, dayMs, -dayMs]) people.push(await world.person(name, { errorMs }));
      let votes = 0;
      const labels: string[] = [];
      /** Until the device has sent a push, if it has anything to send. */
      const pushing = (line: Line, work: (cards: Cards) => Promise<unknown> = async () => {}) => {
        let hasPushed = false;
        const watched: Line = (url, send) => line(url, send).finally(() => (hasPushed ||= url.endsWith('/_bulk_docs')));
        const tab = async (cards: Cards) => {
          await until(() => hasPushed || cards.sync.state === 'synced');
          await work(cards);
        };
        return [watched, tab] as const;
      };
      const losingAnswers: Line = async (url, send) =>
        pullsOnly(url, send).catch(() => send().then(() => noNetwork(url, send)));
      for (let step = 0; step < 24; step++) {
        const person = random.pick(people);
        const steps = {
          vote: () => person.edit(vote).then(() => votes++),
          label: () => person.edit((card) => ({ labels: [...card.labels!, `${labels.push(`${labels.length + 1}`)}`] })),
          draft: () =>
            person.tab(noNetwork, async (cards) => {
              const draft = cards.draft('a');
              await draft.ready;
              for (const _ of [1, 2, 3]) {
                draft.change(vote(draft.value!));
                await draft.flush();
                votes++;
              }
              await draft.close();
            }),
          atNode: () => remote.update('a', (card) => ({ ...card, ...vote(card!) })).then(() => votes++),
          sync: person.sync,
          pull: () => person.tab(...pushing(pullsOnly)),
          lostAnswer: () => person.tab(...pushing(losingAnswers)),
          refusal: () =>
            person
              .tab(noNetwork, async () => {})
              .then(async () => {
                const refused = await person.tab(refusing, (cards) => cards.synced().then(() => cards.sync.refused));
                await person.tab(noNetwork, (cards) => Promise.all(refused.map((each) => cards.retry(each))));
              }),
        };
        await random.pick([steps.vote, ...Object.values(steps)])();
      }
      for (const person of people) expect(await person.sync()).toEqual([]);
      await shows({ votes, labels: expect.toSatisfy((all) => `${all.toSorted()}` === `${labels.toSorted()}`) });
      for (const person of people) await person.tab(undefined, async (cards) => showing(cards, await shownBy(remote)));
    },
  );

  it('counts the equal votes of devices that have never synced', async () => {
    const { name, shows } = await world.board(settings, { votes: 10 });
    const newcomer = () => world.person(name, { isNew: true });
    const online = [await newcomer(), await newcomer()];
    await Promise.all(
      online.map(({ tab }) => tab(undefined, (cards) => editCard(cards, vote).then(() => cards.sent()))),
    );
    await shows({ votes: 12 });
    for (const person of [await newcomer(), await newcomer()]) {
      for (const _ of [1, 2, 3, 4, 5]) await person.edit(vote);
      await person.sync();
    }
    await shows({ votes: 22 });
  });

  it('counts the equal votes of devices that were offline when the rules came', async () => {
    const { name, shows } = await world.board({ strategy }, { votes: 10 });
    const people = [await world.person(name), await world.person(name)];
    for (const person of [...people, ...people]) await person.edit(vote);
    await world.configure(name, { fields });
    for (const person of people) await person.sync();
    await shows({ votes: 14 });
  });

  it('tells an idle device of new rules, and of their end', async () => {
    const { name, remote } = await world.board({ strategy }, { votes: 0 });
    const ann = await world.person(name);
    const told: unknown[] = [];
    let isListening = false;
    const line: Line = async (url, send) => {
      isListening ||= url.includes('/_news');
      const response = await send();
      if (url.endsWith('/_sync')) told.push(JSON.parse((await response.clone().text()).split('\n')[0]!).fields);
      return response;
    };
    await ann.tab(line, async (cards) => {
      await until(() => isListening);
      for (const rules of [fields, null, fields]) {
        await world.configure(name, { fields: rules });
        await expect.poll(() => told.at(-1), soon).toEqual(rules ?? undefined);
      }
      await cards.synced();
    });
    await ann.edit(vote);
    await remote.update('a', () => ({ votes: 1 }));
    await ann.tab(pullsOnly, (cards) => showing(cards, { votes: 2 }));
  });
});

describe('a vote counts once', () => {
  const settings = { strategy: 'multi-leader', fields } as const;

  /** Ann has voted offline, and her device has merged that with Ben's vote. A node has refused the merge. */
  async function withRefusedMerge() {
    const board = await world.board(settings, { votes: 0 });
    const [ann, ben] = [await world.person(board.name), await world.person(board.name)];
    // The longer side is the first parent of the merge.
    for (const person of [ann, ann, ben]) await person.edit(vote);
    await ben.sync();
    await ann.tab(pullsOnly, (cards) => showing(cards, { votes: 3 }));
    return { ...board, ann };
  }

  it('when a refused merge is tried again', async () => {
    const { ann, shows } = await withRefusedMerge();
    await ann.tab(refusing, (cards) => until(() => cards.sync.refused.length));
    await ann.tab(noNetwork, async (cards) => {
      await showing(cards, { votes: 1 });
      await cards.retry(cards.sync.refused[0]!);
    });
    expect(await ann.sync()).toEqual([]);
    await shows({ votes: 3 });
  });

  it('when a draft goes on with a refused merge', async () => {
    const { ann, shows } = await withRefusedMerge();
    const opened = gate();
    let line = refusing;
    await ann.tab(
      (url, send) => opened.promise.then(() => line(url, send)),
      async (cards) => {
        const draft = cards.draft('a');
        await draft.ready;
        opened.resolve();
        await until(() => cards.sync.refused.length);
        line = noNetwork;
        draft.change({ title: 'Tea' });
        await draft.close();
      },
    );
    expect(await ann.sync()).toEqual([]);
    await shows({ votes: 3, title: 'Tea' });
  });

  it('when the device had not heard of the rules', async () => {
    const { name, shows } = await world.board({ strategy: 'multi-leader', resolver: 'merge' }, { votes: 0 });
    const ann = await world.person(name);
    await ann.edit(vote);
    await ann.edit(vote);
    await world.configure(name, { fields });
    const ben = await world.person(name);
    await ben.edit(vote);
    await ann.sync();
    await ann.sync();
    await ann.edit(vote);
    for (const person of [ben, ann]) await person.sync();
    await shows({ votes: 4 });
  });

  it('when a node may have taken it before the rules came', async () => {
    const { name, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 0 });
    const ann = await world.person(name);
    await ann.edit(vote);
    let deliver: (() => Promise<unknown>) | undefined;
    const slow: Line = (url, send, init) => {
      if (url.endsWith('/_bulk_docs')) deliver = () => world.fetch(url, { ...init, signal: null });
      return pullsOnly(url, send);
    };
    await ann.tab(slow, () => until(() => deliver));
    await ann.edit(vote);
    await world.configure(name, { fields });
    await ann.sync();
    await deliver!();
    await shows({ votes: 2 });
  });

  it('when the first pull of a device fails, and its push would not', async () => {
    const { name, shows } = await world.board(settings, { votes: 0 });
    for (const _ of [1, 2]) {
      const person = await world.person(name, { isNew: true });
      await person.edit(vote);
      let pulls = 0;
      const busy: Line = async (url, send) =>
        url.endsWith('/_sync') && ++pulls < 2 ? Response.json({ error: 'busy' }, { status: 500 }) : send();
      await person.tab(busy, (cards) => cards.sent());
    }
    await shows({ votes: 2 });
  });

  it.each(['put', 'remove', 'attach', 'save', 'draft'] as const)(
    'when `%s` goes on from a revision that the device has made before its first pull',
    async (call) => {
      const { name, remote } = await world.board(settings);
      const opened = gate();
      const { tab } = await world.person(name, { isNew: true });
      await tab(
        (_, send) => opened.promise.then(send),
        async (cards) => {
          const seen = (await cards.update('b', () => ({ votes: 1 })))!;
          const draft = cards.draft('b');
          await draft.ready;
          let wasErased = false;
          draft.subscribe(() => (wasErased ||= Reflect.get(draft, 'isErased')));
          opened.resolve();
          await cards.synced();
          if (call === 'put') await cards.put({ ...seen, votes: 2 });
          if (call === 'remove') await cards.remove(seen);
          if (call === 'attach') await cards.attach(seen, 'photo', new Blob(['pixels']));
          if (call === 'save') await cards.save(seen, { votes: 2 });
          if (call === 'draft') draft.change({ votes: 2 });
          await draft.close();
          await cards.sent();
          expect([wasErased && call !== 'remove', cards.sync.refused]).toEqual([false, []]);
        },
      );
      const votes = call === 'remove' ? undefined : call === 'attach' ? 1 : 2;
      const card = await remote.get('b', { conflicts: true });
      expect([card?.votes, card?._conflicts]).toEqual([votes, undefined]);
    },
  );

  it('for each `save` from a fresh row, from another tab, and after a reload', async () => {
    const { name, shows } = await world.board(settings, { votes: 0, labels: ['old'], col: 'todo' });
    const [ann, ben] = [await world.person(name), await world.person(name)];
    await ben.edit(() => ({ votes: 10, labels: ['old', 'ben'], col: 'doing' }));
    await ben.sync();
    world.letTimePass();
    const seen = (await ann.tab(noNetwork, (cards) => cards.get('a')))!;
    const saveStale = (cards: Cards) => cards.save(seen, { ...vote(seen), labels: ['ann'], col: 'done' });
    await ann.tab(noNetwork, async (cards) => {
      await Promise.all([saveStale(cards), saveStale(cards)]);
      await ann.tab(noNetwork, saveStale);
    });
    await ann.sync();
    await ann.tab(undefined, async (cards) => {
      await saveStale(cards);
      for await (const [row] of cards.live({})) {
        if (row!.votes === 16) break;
        await cards.save(row!, vote(row!));
      }
      await cards.sent();
    });
    await shows({ votes: 16, labels: expect.toSatisfy((all) => `${all.toSorted()}` === 'ann,ben'), col: 'done' });
  });

  it('in two tabs, and after the browser has deleted the storage', async () => {
    const { name, shows, remote } = await world.board(settings, { votes: 0 });
    const ann = await world.person(name);
    await ann.tab(noNetwork, async (one) => {
      await ann.tab(noNetwork, async (other) => {
        for (const cards of [one, other, one]) await editCard(cards, vote);
      });
      const space = JSON.stringify([undefined, name]);
      await ann.storage.pages({ space, from: 0, limit: 100, access: 'durable' }, (found) => ({
        added: [],
        removed: found.map(({ number }) => number),
      }));
      // The rules are gone with the storage.
      await editCard(one, vote);
    });
    await remote.update('a', () => ({ votes: 1 }));
    await ann.tab(undefined, (cards) => cards.sent());
    await shows({ votes: 5 });
  });

  it('when a full device cannot record that it has sent a draft', async () => {
    const { name, shows } = await world.board(settings, { votes: 0 });
    const { storage, tab } = await world.person(name);
    const { pages } = storage;
    const saved = gate();
    await tab(
      (_, send) => saved.promise.then(send),
      async (cards) => {
        const draft = cards.draft('a');
        await draft.ready;
        draft.change({ votes: 1 });
        await draft.flush();
        let refusals = 0;
        storage.pages = (options, decide) =>
          pages(options, (found) => {
            if (decide(found) && ++refusals) throw new StorageFullError();
            return undefined;
          });
        saved.resolve();
        await until(() => refusals > 2);
        storage.pages = pages;
        draft.change({ votes: 2 });
        await draft.close();
        await cards.sent();
      },
    );
    await shows({ votes: 2 });
  });

  it('when a new device is too full for its first pull, and then has room for the rules alone', async () => {
    const { name, remote, shows } = await world.board(settings, { votes: 0 });
    await remote.put({ _id: 'large', text: 'x'.repeat(100_000) });
    const ann = await world.person(name, { isNew: true });
    await ann.edit(vote);
    const { pages } = ann.storage;
    let [room, refusals] = [0, 0];
    ann.storage.pages = (options, decide) =>
      pages(options, (found) => {
        const write = decide(found);
        if (write && JSON.stringify(write).length > room && ++refusals) throw new StorageFullError();
        return write;
      });
    await ann.tab(undefined, async (cards) => {
      await until(() => refusals > 3);
      expect([cards.sync.state, cards.sync.unsent, await shownBy(remote)]).toEqual(['full', 1, { votes: 0 }]);
      room = 50_000;
      await shows({ votes: 1 });
    });
    ann.storage.pages = pages;
    await ann.sync();
    await ann.edit(vote);
    await ann.sync();
    await shows({ votes: 2 });
  });

  it('when a node of 0.4.0 has answered in between', async () => {
    const { name, remote } = await world.board(settings, { votes: 0 });
    const ann = await world.person(name);
    const earlier: Line = async (url, send) => {
      if (!url.endsWith('/_sync')) return send();
      const [first = '', ...rest] = (await (await send()).text()).split('\n');
      return new Response(
        [JSON.stringify({ ...JSON.parse(first), fields: undefined, nowMs: undefined }), ...rest].join('\n'),
      );
    };
    await remote.put({ _id: 'b' });
    await ann.tab(earlier, (cards) => until(() => cards.get('b')));
    await ann.edit(vote);
    await remote.update('a', () => ({ votes: 1 }));
    await ann.tab(
      (url, send) => pullsOnly(url, () => earlier(url, send)),
      (cards) => showing(cards, { votes: 2 }),
    );
  });

  it('when the database was created again, and two devices bring their last edits back', async () => {
    const { name, shows } = await world.board(settings, { votes: 0 });
    const [ann, ben] = [await world.person(name), await world.person(name)];
    for (const person of [ann, ben]) await person.edit(vote);
    for (const person of [ann, ben]) await person.sync();
    await ann.edit(vote);
    await world.client.deleteDatabase(name);
    await world.client.createDatabase(name, settings);
    for (const person of [ben, ann]) await person.sync();
    await shows({ votes: 3 });
  });

  it('when the database has got another strategy meanwhile', async () => {
    const { name, shows } = await world.board(settings, { votes: 0 });
    const [ann, ben] = [await world.person(name), await world.person(name)];
    for (const person of [ann, ben]) await person.edit(vote);
    await ann.sync();
    await world.client.switchDatabase(name, { strategy: 'single-leader' });
    await ann.edit(vote);
    await ann.sync();
    await ben.tab(pullsOnly, (cards) => showing(cards, { votes: 3 }));
    await ben.sync();
    await shows({ votes: 3 });
  });

  it('when it comes from the data of a PouchDB', async () => {
    const { name, remote, shows } = await world.board(settings, { votes: 0 });
    const ann = await world.person(name);
    const ids = ['c'.repeat(32), 'b'.repeat(32), (await remote.get('a'))!._rev.slice(2)];
    await remote.update('a', () => ({ votes: 1 }));
    await ann.sync();
    const revision = { _id: 'a', _rev: `3-${ids[0]}`, _revisions: { start: 3, ids }, votes: 2 };
    await ann.tab(noNetwork, (cards) => cards.adopt([revision]));
    await ann.sync();
    await shows({ votes: 3 });
  });

  it('when two people move one card to another board', async () => {
    const [from, to] = [await world.board(settings, { votes: 5 }), await world.board(settings)];
    await world.post(`/${to.name}/_purge`, { a: [(await to.remote.get('a'))!._rev] });
    const both = gate();
    let copies = 0;
    const line: Line = async (url, send) => {
      if (url.endsWith(`/${to.name}/_bulk_docs`)) await (++copies === 2 ? both.resolve() : both.promise);
      return send();
    };
    const people = [await world.person(from.name), await world.person(from.name)];
    await Promise.allSettled(
      people.map(({ tab }) => tab(line, (cards, device) => cards.move('a', device.database<Card>(to.name)))),
    );
    await expect.poll(() => shownBy(to.remote), soon).toMatchObject({ votes: 5 });
  });
});
