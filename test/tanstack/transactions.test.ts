/**
 * The law: a transaction of TanStack DB is stored wholly or not at all, and each accepted increment counts. The model is a sum for each
 * row, to which only accepted transactions add.
 */

import { createCollection, createTransaction, localOnlyCollectionOptions } from '@tanstack/db';
import * as fc from 'fast-check';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ConflictError } from '../../src/sdk/client/client.ts';
import { storeTransaction, tercetCollectionOptions } from '../../src/sdk/tanstack/tanstack.ts';
import { admin } from '../client/scene.ts';
import { newcomer, PeopleWorld } from '../device/people-world.ts';
import { sizeOfRun } from '../runner/cases.ts';

type Card = { title: string; votes: number; nested: { votes: number }; labels: string[]; editedAt?: number };
type Kind = 'client' | 'device';

const world = new PeopleWorld([undefined]);
const validate_doc_update = "function (doc) { if (doc.title === 'rude') throw { forbidden: 'Be kind.' }; }";
const templates = {
  ledger: { strategy: 'single-leader' },
  plain: { strategy: 'multi-leader', resolver: 'merge' },
  latest: { strategy: 'multi-leader', fields: { '*': 'latest' } },
  timed: { strategy: 'multi-leader', fields: { '*': 'latest', editedAt: 'latest' } },
  counted: { strategy: 'multi-leader', fields: { votes: 'counter', 'nested.votes': 'counter', labels: 'set' } },
};
beforeAll(async () => {
  for (const [name, replication] of Object.entries(templates))
    await world.template(name, { replication, validate_doc_update });
});

const card = (_id: string) => ({ _id, title: _id, votes: 0, nested: { votes: 0 }, labels: [] as string[] });
const outcomeOf = (transaction: { when(state: 'settled'): Promise<unknown> }) =>
  transaction.when('settled').then(
    () => undefined,
    (error: Error) => error,
  );

/** A database with the cards `a`, `b` and `hidden`. The collection shows the first two. */
async function scene(kind: Kind, template: keyof typeof templates) {
  const subject = newcomer();
  const { host, name } = await world.hosted(template, subject);
  const stored = host.database<Card>(name);
  await stored.bulk(['a', 'b', 'hidden'].map(card));
  const phone = kind === 'device' ? await world.phone(subject) : undefined;
  const tercet = phone?.device ?? world.client(subject);
  const synced = async () => phone?.device.database(name).synced();
  await synced();
  async function collectionOf(database = name) {
    const made = createCollection(
      tercetCollectionOptions(tercet.database<Card>(database), { selector: { _id: { $ne: 'hidden' } } }),
    );
    onTestFinished(() => made.cleanup());
    await made.preload();
    return made;
  }
  return { cards: await collectionOf(), collectionOf, name, phone, stored, synced, tercet };
}

const edits = {
  vote: (draft: Card) => void draft.votes++,
  nested: (draft: Card) => void draft.nested.votes++,
  label: (draft: Card, label: string) => void draft.labels.push(label),
};
const anyStep = fc.record({
  rows: fc.shuffledSubarray(['a', 'b'], { minLength: 1 }),
  edit: fc.constantFrom('vote', 'vote', 'nested', 'label'),
  optimistic: fc.boolean(),
  by: fc.constantFrom('call', 'call', 'manual', 'failing', 'other'),
  waits: fc.constantFrom(false, false, true),
});

describe.each(['client', 'device'] as const)('on the %s', (kind) => {
  it.each(Object.keys(templates) as (keyof typeof templates)[])(
    'a %s database has exactly the accepted transactions',
    async (template) => {
      const { cards, name, stored, synced, tercet } = await scene(kind, template);
      const model = new Map(['a', 'b'].map((id) => [id, card(id)]));
      let labels = 0;
      const law = fc.asyncProperty(fc.array(anyStep, { minLength: 3, maxLength: 6 }), async (steps) => {
        const pending: Promise<unknown>[] = [];
        for (const { by, edit, optimistic, rows, waits } of steps) {
          const label = `l${labels++}`;
          const change = (draft: Card) => edits[edit](draft, label);
          const call = () => cards.update(rows, { optimistic }, (drafts) => drafts.forEach(change));
          const count = (ids: readonly string[]) => ids.map((id) => change(model.get(id)!));
          if (by === 'other') {
            const changed = (now?: Card) => {
              const copy = structuredClone(now!);
              change(copy);
              return copy;
            };
            pending.push(
              tercet
                .database<Card>(name)
                .update(rows[0]!, changed)
                .then(() => count(rows.slice(0, 1))),
            );
            continue;
          }
          const manual = () =>
            createTransaction({ mutationFn: storeTransaction }).mutate(() => {
              call();
              if (by === 'failing') cards.insert(card('hidden'), { optimistic: false });
            });
          const isUnsupported = kind === 'client' && template !== 'ledger' && (rows.length > 1 || by === 'failing');
          pending.push(
            outcomeOf(by === 'call' ? call() : manual()).then((error) => {
              if (isUnsupported)
                expect(error?.message).toMatch(/Nothing was written. Write each row by a call of its own/);
              else if (error || by === 'failing') expect(error).toBeInstanceOf(ConflictError);
              else count(rows);
              if (kind === 'device' && template === 'counted' && by !== 'failing') expect(error).toBeUndefined();
            }),
          );
          if (waits) await Promise.all(pending);
        }
        await Promise.all(pending);
        await synced();
        const sorted = (each?: Card) => [each!.votes, each!.nested, each!.labels.toSorted()];
        for (const [id, wanted] of model) {
          expect(sorted(await stored.get(id))).toEqual(sorted(wanted));
          await expect.poll(() => sorted(cards.get(id)), { interval: 5 }).toEqual(sorted(wanted));
        }
      });
      await fc.assert(law, { numRuns: sizeOfRun(6, 100), endOnFailure: true });
      expect(model.get('a')).not.toEqual(card('a'));
    },
  );

  it('stores a manual transaction over two collections, and shows it when it settles', async () => {
    const { cards, collectionOf, stored, synced } = await scene(kind, 'ledger');
    const others = await collectionOf();
    const transaction = createTransaction({ mutationFn: storeTransaction }).mutate(() => {
      cards.delete('a');
      cards.update('b', edits.vote);
      others.insert(card('c'));
    });
    const later = cards.update('b', edits.vote);
    expect(await Promise.all([transaction, later].map(outcomeOf))).toEqual([undefined, undefined]);
    expect([cards.has('a'), cards.get('b')!.votes, others.get('c')?._rev]).toEqual([false, 2, expect.any(String)]);
    await synced();
    expect([await stored.get('a'), await stored.get('c')]).toMatchObject([undefined, card('c')]);
  });

  it('refuses rows that no one transaction can hold, and shows nothing that is not stored', async () => {
    const { cards, collectionOf, stored, synced, tercet } = await scene(kind, 'ledger');
    const [same, elsewhere] = [await collectionOf(), await collectionOf(await tercet.newDatabase('ledger'))];
    const local = createCollection(localOnlyCollectionOptions<Card & { _id: string }>({ getKey: ({ _id }) => _id }));
    for (const [second, cause] of [
      [() => elsewhere.insert(card('c')), 'several databases'],
      [() => local.insert(card('c')), 'not one of Tercet'],
      [() => same.update('a', edits.nested), 'the same document'],
    ] as const) {
      const transaction = createTransaction({ mutationFn: storeTransaction });
      transaction.mutate(() => void [cards.update('a', edits.vote), second()]);
      expect((await outcomeOf(transaction))?.message).toContain(cause);
    }
    await outcomeOf(createTransaction({ mutationFn: async () => {} }).mutate(() => cards.update('a', edits.vote)));
    await synced();
    expect([cards.get('a'), await stored.get('a'), elsewhere.size]).toMatchObject([card('a'), card('a'), 0]);
  });

  it(`keeps ${kind === 'client' ? 'no row' : 'the other row'} when a node refuses one of two`, async () => {
    const { cards, name, phone, stored, synced } = await scene(kind, 'ledger');
    const renaming = cards.update(
      ['a', 'b'],
      ([a, b]) => void [Object.assign(a!, { title: 'kind' }), Object.assign(b!, { title: 'rude' })],
    );
    expect((await outcomeOf(renaming))?.message).toEqual(phone ? undefined : expect.stringContaining('Be kind.'));
    await synced();
    expect([(await stored.get('a'))!.title, (await stored.get('b'))!.title]).toEqual([phone ? 'kind' : 'a', 'b']);
    if (phone) expect(phone.device.database(name).sync.refused).toMatchObject([{ id: 'b' }]);
  });
});

it('a device writes no row when the storage step refuses one, and keeps long numbers and attachments', async () => {
  const { cards, name, stored, synced } = await scene('device', 'plain');
  const broken = { ...card('d'), _attachments: { file: { stub: true } } };
  expect((await outcomeOf(cards.insert([card('c'), broken as never])))?.message).toContain('no attachment');
  const node = world.nodes[0]!;
  const init = { headers: { authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}` } };
  const body = '{"votes":0,"serial":12345678901234567890,"_attachments":{"file":{"data":"YQ=="}}}';
  await node.fetch(`/${name}/long`, { ...init, method: 'PUT', body });
  await expect.poll(() => cards.has('long')).toBe(true);
  const votes = [1, 2].map(() => cards.update(['a', 'long'], (drafts) => drafts.forEach(edits.vote)));
  await Promise.all(votes.map(outcomeOf));
  await synced();
  expect(await stored.get('c')).toBeUndefined();
  expect(await (await node.fetch(`/${name}/long`, init)).text()).toMatch(
    /(?=.*"serial":12345678901234567890)(?=.*"votes":2)(?=.*"file")/,
  );
});

it('a device lets a text replace the one that the app has just set, also when the row does not show that yet', async () => {
  const { cards } = await scene('device', 'plain');
  const rename = (title: string) =>
    cards.update('a', { optimistic: false }, (draft) => void Object.assign(draft, { title }));
  expect(await Promise.all(['x', 'xy', 'xyz'].map(rename).map(outcomeOf))).toEqual([undefined, undefined, undefined]);
  expect(cards.get('a')!.title).toBe('xyz');
});

it('a device counts three votes that are not optimistic under the rule `counter`, and rejects two without it', async () => {
  for (const [template, votes] of [
    ['counted', 3],
    ['latest', 1],
  ] as const) {
    const { cards } = await scene('device', template);
    const errors = await Promise.all(
      [1, 2, 3].map(() => outcomeOf(cards.update('a', { optimistic: false }, edits.vote))),
    );
    expect([errors.filter((error) => !error).length, cards.get('a')!.votes]).toEqual([votes, votes]);
  }
});

it.each([
  ['an object that replaces null', 'latest', { nested: null }, { nested: { votes: 1 } }],
  ['an item of a set', 'counted', { labels: [{ votes: 0 }] }, { labels: [{ votes: 1 }] }],
] as const)('a device rejects an outdated increment inside %s', async (_, template, before, after) => {
  const { cards } = await scene('device', template);
  const set = (fields: object) =>
    outcomeOf(cards.update('a', { optimistic: false }, (draft) => void Object.assign(draft, structuredClone(fields))));
  await set(before);
  expect(await Promise.all([set(after), set(after)])).toEqual([undefined, expect.any(ConflictError)]);
});

it('a device takes each outdated number for a field that the rules name as `latest`', async () => {
  const { cards } = await scene('device', 'timed');
  const edit = (editedAt: number) =>
    outcomeOf(cards.update('a', { optimistic: false }, (draft) => void Object.assign(draft, { editedAt })));
  expect(await Promise.all([edit(1), edit(2), edit(3)])).toEqual([undefined, undefined, undefined]);
  expect(cards.get('a')).toMatchObject({ editedAt: 3 });
});
