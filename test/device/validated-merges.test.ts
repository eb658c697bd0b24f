/**
 * Validation and merging together. The phones here are the device's pure core with requests of their own, so that a test decides
 * when each one pulls and pushes, and what a dishonest one sends.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  deriveRevisionId,
  generationOf,
  type RevisionId,
  revisionDigestOf,
} from '../../src/core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../src/core/document/graph/tree-projection.ts';
import { FieldWriteIdAllocator } from '../../src/core/document/merge/edit-field-versions.ts';
import { revisionDigestUnderRules } from '../../src/core/document/merge/field-rule-flags.ts';
import type { FieldRules } from '../../src/core/document/merge/field-rules.ts';
import { writeIdOfRevision } from '../../src/core/document/merge/field-versions.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import type { Settings } from '../../src/sdk/client/client.ts';
import { findMovedFields } from '../../src/sdk/client/documents/moved-fields.ts';
import type { DeviceDocumentEntry, DeviceWriteContext } from '../../src/sdk/device/core/document-entry.ts';
import { canonicalDocumentBodyOf } from '../../src/sdk/device/core/edits.ts';
import { applyOwnEdit } from '../../src/sdk/device/core/own-edits.ts';
import { applyPulledDocument } from '../../src/sdk/device/core/pulled-documents.ts';
import {
  applyPushAcknowledgement,
  applyPushRefusal,
  buildDocumentPushOffer,
  type DocumentPushOfferRevision,
} from '../../src/sdk/device/core/push-offers.ts';
import { withdrawRefusedMerges } from '../../src/sdk/device/core/refused-merges.ts';
import { buildValidationFunction } from '../../src/tools/push/design-functions.ts';
import { admin, collect } from '../client/scene.ts';
import { isLong, sizeOfRun } from '../runner/cases.ts';
import { holdingNewsInPushes } from './news-relay.ts';
import { DeviceWorld, password } from './world.ts';

// biome-ignore lint/suspicious/noExplicitAny: documents and answers of many shapes
type Json = any;
type Strategy = 'single-leader' | 'multi-leader' | 'leaderless';

const world = new DeviceWorld(1);
const strategies: readonly Strategy[] = ['single-leader', 'multi-leader', 'leaderless'];
const fields: FieldRules = { votes: 'counter', stock: 'counter', labels: 'set', at: 'latest', by: 'latest' };
const card = { author: 'ann', title: 'tea', col: 'todo', note: '', a: 0, b: 0, votes: 0, stock: 1, labels: ['x'] };
const boardRules = `
  if (user.roles.indexOf('_admin') >= 0) return;
  if (!user.name) throw { unauthorized: 'Sign in.' };
  if (!old) { if (doc.author !== user.name) throw { forbidden: 'Not yours.' }; return; }
  if (doc._deleted) { if (old.author !== user.name) throw { forbidden: 'Only the author deletes.' }; return; }
  if (doc.title !== old.title && old.author !== user.name) throw { forbidden: 'Only the author renames.' };
  if (doc.col !== old.col && user.name !== 'ben') throw { forbidden: 'Only Ben moves.' };
  if (Math.abs(doc.votes - old.votes) > 1) throw { forbidden: 'One vote.' };
  if (doc.a + doc.b > 1 || doc.stock < 0) throw { forbidden: 'Too much.' };`;

async function ask(user: string, method: string, path: string, body?: object): Promise<string> {
  const authorization = `Basic ${btoa(`${user}:${user === admin.name ? admin.password : password}`)}`;
  const headers = { authorization, 'content-type': 'application/json' };
  const answer = await fetch(`${world.cluster.urls[0]}/${path}`, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  });
  return answer.text();
}

const json = async (...request: Parameters<typeof ask>): Promise<Json> => JSON.parse(await ask(...request));
let count = 0;

class Phone {
  entry: DeviceDocumentEntry;
  upgrade = (body: Json): object => body;
  #runs = new FieldWriteIdAllocator(String(count++));
  readonly #board: Board;
  readonly #user: string;
  /** A device of 0.4.0 does not know which of its revisions are merges. */
  readonly #isOld: boolean;

  constructor(board: Board, id: string, user: string, isOld = false) {
    this.entry = { id, history: '', sides: 0, versions: [] };
    [this.#board, this.#user, this.#isOld] = [board, user, isOld];
  }

  get #context(): DeviceWriteContext {
    const [ms, user, runs] = [Date.now(), this.#user, this.#runs];
    const timeOf = (version: { readonly ms?: number | undefined }) => version.ms;
    return {
      digest: sha256Digest128,
      rule: 'merge',
      rules: this.#board.fields,
      runs,
      ms,
      user,
      timeOf,
      upgradedBodyOf: (_, { body }) => canonicalDocumentBodyOf({ ...this.upgrade(JSON.parse(body)) }),
      movedFieldsOf: (_, { body }) => findMovedFields(JSON.parse(body), this.upgrade as never),
      writer: String(count++),
    };
  }

  get sides(): Json[] {
    return this.entry.versions.slice(0, this.entry.sides).map(({ body }) => JSON.parse(body));
  }

  get refusals(): string[] {
    return (this.entry.refused ?? []).map(({ reason }) => reason);
  }

  edit(change: object | ((now: Json) => object), parents = [this.entry.versions[0]!.rev]): this {
    const now = this.upgrade(JSON.parse(this.entry.versions.find(({ rev }) => rev === parents[0])!.body));
    const body = canonicalDocumentBodyOf({ ...now, ...(typeof change === 'function' ? change(now) : change) });
    this.entry = applyOwnEdit(this.entry, { parents, body }, this.#context).entry;
    return this;
  }

  create(first: object): this {
    const body = canonicalDocumentBodyOf({ ...first });
    this.entry = applyOwnEdit(this.entry, { parents: [], body }, this.#context).entry;
    return this;
  }

  remove(): this {
    const parents = this.entry.versions.slice(0, this.entry.sides).map(({ rev }) => rev);
    this.entry = applyOwnEdit(this.entry, { parents, body: '{}', deleted: true }, this.#context).entry;
    return this;
  }

  /** The next edit begins another run. */
  reload(): this {
    this.#runs = new FieldWriteIdAllocator(String(count++));
    return this;
  }

  /** A push whose answer is lost. */
  async pushInVain(): Promise<void> {
    const { entry } = this;
    await this.push();
    this.entry = entry;
  }

  async pull(): Promise<this> {
    const { id } = this.entry;
    const request = { user: this.#user, ids: [id], selector: { _id: id }, fields: true };
    const lines = await ask(this.#user, 'POST', `${this.#board.name}/_sync`, request);
    const entry = applyPulledDocument(this.entry, JSON.parse(lines.split('\n')[1]!), this.#context);
    this.entry = this.#isOld ? { ...entry, versions: entry.versions.map(({ isMerge, ...rest }) => rest) } : entry;
    return this;
  }

  /** @param forge changes each revision on its way */
  async push(forge = (revision: DocumentPushOfferRevision) => revision): Promise<this> {
    while (this.entry.unsent) {
      const offer = buildDocumentPushOffer(this.entry);
      const [{ id }, revisions] = [offer, offer.revisions.map(forge)];
      const docs = revisions.map(({ body, deleted, path }) => ({
        ...JSON.parse(body),
        _id: id,
        _revisions: path,
        _deleted: deleted,
      }));
      const device = {
        user: this.#user,
        fields: true,
        ages: Object.fromEntries(revisions.map(({ rev }) => [`${rev} ${id}`, 0])),
        marks: Object.fromEntries(revisions.map(({ marks, rev }) => [`${rev} ${id}`, marks])),
        merges: Object.fromEntries(
          revisions.flatMap(({ parents, rev }) => (parents.length > 1 ? [[rev, { parents }]] : [])),
        ),
      };
      const rows = await json(this.#user, 'POST', `${this.#board.name}/_bulk_docs`, { new_edits: false, device, docs });
      this.entry =
        rows.length === 0
          ? applyPushAcknowledgement(this.entry, offer)
          : (withdrawRefusedMerges(this.entry, offer, rows, this.#context) ??
            applyPushRefusal(this.entry, offer, rows.at(-1)));
    }
    await this.#board.idle();
    return this;
  }

  async sync(): Promise<this> {
    return (await (await this.pull()).push()).pull();
  }
}

class Board {
  name = '';
  fields: FieldRules | undefined;

  /** In a single-leader database without `fields`, phones merge by a rule of their own. */
  static async open(strategy: Strategy, rules: FieldRules | undefined, source = boardRules): Promise<Board> {
    const merging = rules ? { fields: rules } : strategy === 'single-leader' ? {} : { resolver: 'merge' as const };
    const { name } = await world.database({ strategy, ...merging } as Settings);
    const board = Object.assign(new Board(), { name, fields: rules });
    await board.validateBy(source);
    return board;
  }

  async validateBy(source: string): Promise<void> {
    const { _rev } = await json(admin.name, 'GET', `${this.name}/_design/rules`);
    await world.scene.post(`/${this.name}`, {
      _id: '_design/rules',
      _rev,
      validate_doc_update: `function (doc, old, user) { ${source} }`,
    });
    await this.idle();
  }

  async idle(): Promise<void> {
    await ask(admin.name, 'POST', `${this.name}/_ensure_full_commit`, {});
    await world.cluster.nodes[0]!.databases.get(this.name).conflictsSettled();
  }

  /** A new card, and the phones of Ann and Ben that have it. */
  async card(first: object = card, isOld = false) {
    const id = `card-${count++}`;
    expect(await json('ann', 'PUT', `${this.name}/${id}`, first)).toMatchObject({ ok: true });
    const [ann, ben] = await Promise.all(['ann', 'ben'].map((user) => new Phone(this, id, user, isOld).pull()));
    const sides = async () => (await new Phone(this, id, 'ann').pull()).sides;
    const explained = () => json('ann', 'GET', `${this.name}/${id}?explain_conflicts=true`);
    return { ann: ann!, ben: ben!, sides, explained };
  }

  async compact(): Promise<void> {
    await ask(admin.name, 'POST', `${this.name}/_compact`, {});
    await expect
      .poll(async () => (await json(admin.name, 'GET', this.name)).compact_running, { interval: 5 })
      .toBe(false);
  }
}

const told = (text: string): [{ who: 'ann' | 'ben'; does: never }[]] => [
  text.split(', ').map((each) => ({ who: each.slice(0, 3) as 'ann' | 'ben', does: each.slice(4) as never })),
];
const vote = ({ votes }: Json) => ({ votes: votes + 1 });
const sell = ({ stock }: Json) => ({ stock: stock - 1 });
const valuesOf = (sides: Json[], ...names: string[]) =>
  sides.map((side) => names.map((name) => side[name]).join()).sort();
const layouts = strategies.flatMap((strategy) => [
  { strategy, rules: undefined, setting: 'without' },
  { strategy, rules: fields, setting: 'with' },
]);

describe.each(isLong ? layouts : layouts.slice(0, 4))('a $strategy database $setting fields', ({ rules, strategy }) => {
  const action = fc.record({
    who: fc.constantFrom('ann', 'ben'),
    does: fc.constantFrom('own', 'own', 'note', 'raise', 'pull', 'pull', 'push'),
  });

  it('keeps every lawful edit, blames nobody, and never shows a merge that breaks a rule', async () => {
    const board = await Board.open(strategy, rules);
    const story = async (actions: readonly { who: 'ann' | 'ben'; does: string }[]) => {
      const { sides, ...phones } = await board.card();
      const last = { title: 'tea', col: 'todo' };
      const raised = new Set<string>();
      for (const [at, { does, who }] of actions.entries()) {
        const [phone, field, part] = [phones[who], who === 'ann' ? 'title' : 'col', who === 'ann' ? 'a' : 'b'] as const;
        // A person goes on with the side that has his last edit.
        const index = phone.sides.findIndex(
          (side) => side[field] === last[field] && side[part] === Number(raised.has(who)),
        );
        const parents = [phone.entry.versions[index]!.rev];
        if (does === 'pull' || does === 'push') await phone[does]();
        else if (does === 'own') phone.edit(Object.assign({}, { [field]: `${at}` }), parents);
        else if (does === 'note' && !actions.some((each) => each.does === 'raise'))
          phone.edit({ note: `${who} ${at}` }, parents);
        else if (does === 'raise' && phone.sides[index].a + phone.sides[index].b === 0) {
          phone.edit({ [part]: 1 }, parents);
          raised.add(who);
        }
        if (does === 'own') last[field] = `${at}`;
        if (does === 'push') expect(valuesOf(await sides(), 'a', 'b')).not.toContain('1,1');
      }
      for (const phone of [phones.ann, phones.ben, phones.ann, phones.ben]) await phone.sync();
      const shown = await sides();
      expect([...phones.ann.refusals, ...phones.ben.refusals]).toEqual([]);
      if (raised.size === 2) {
        expect(new Set(valuesOf(shown, 'a', 'b'))).toEqual(new Set(['0,1', '1,0']));
        expect(shown).toContainEqual(expect.objectContaining({ a: 1, title: last.title }));
        expect(shown).toContainEqual(expect.objectContaining({ b: 1, col: last.col }));
      } else
        for (const side of shown)
          expect(side).toMatchObject({ ...last, a: Number(raised.has('ann')), b: Number(raised.has('ben')) });
      expect(phones.ben.sides).toEqual(shown);
    };
    const numRuns = sizeOfRun(2, 60);
    await fc.assert(fc.property(fc.array(action, { minLength: 5, maxLength: 14, size: 'max' }), story), {
      examples: [told('ann own, ann push, ben own, ben own, ben pull, ben own, ben push')],
      numRuns,
    });
  });

  it('keeps a merge that breaks a rule as a conflict, moves a later edit to its own side, and merges once it can', async () => {
    const board = await Board.open(strategy, rules);
    const { ann, ben, explained, sides } = await board.card();
    await ann.edit({ a: 1 }).push();
    await (await ben.edit({ b: 1 }).pull()).edit({ col: 'done' }).sync();
    await ben.sync();
    for (const shown of [ben.sides, await sides()])
      expect(valuesOf(shown, 'a', 'b', 'col')).toEqual(['0,1,done', '1,0,todo']);
    expect(ben.entry).toMatchObject({ refused: undefined, unsent: undefined });
    if (rules || strategy !== 'single-leader') expect(await explained()).toMatchObject({ merge_refused: 'Too much.' });
    await ann.edit({ a: 0 }).push();
    await ben.sync();
    expect(valuesOf(await sides(), 'a', 'b', 'col')).toEqual(['0,1,done']);
  });

  it('takes a value that was changed back along to the own side', async () => {
    const { ann, ben, sides } = await (await Board.open(strategy, rules)).card();
    await ann.edit({ a: 1 }).push();
    await ben.edit({ b: 1 }).pull();
    for (const note of ['of Ben', '']) ben.edit({ note });
    for (const col of ['next', 'doing', 'done']) ben.edit({ col });
    await ben.sync();
    await ann.edit({ a: 0, note: 'of Ann' }).push();
    await ben.sync();
    expect(valuesOf(await sides(), 'note')).toEqual(['', 'of Ann']);
  });
});

describe.each(strategies)('a %s database', (strategy) => {
  it('takes the merges of a device of 0.4.0, whichever side is longer', async () => {
    const board = await Board.open(strategy, undefined);
    for (const [note, edits] of [
      ['', 1],
      ['', 3],
      ['contested', 1],
      ['contested', 3],
    ] as const) {
      const { ann, ben, sides } = await board.card(card, true);
      await ann
        .edit({ title: 'milk', note: note && 'ann' })
        .edit({ a: 1 })
        .push();
      for (let n = 0; n < edits; n++) ben.edit({ col: `${n}`, note });
      await ben.sync();
      expect(ben.refusals).toEqual([]);
      expect(valuesOf(await sides(), 'title', 'col')).toEqual((note ? [0, 1] : [0]).map(() => `milk,${edits - 1}`));
    }
  });

  it('merges on the node with fields, counts the votes on an unmerged side, and tries again under another function', async () => {
    const board = await Board.open(strategy, fields);
    const { ann, ben, sides } = await board.card();
    await ann.edit({ title: 'milk' }).edit(vote).edit(sell).push();
    await ben.edit({ col: 'done' }).edit(vote).edit(sell).push();
    await ben.edit(vote).push();
    expect(valuesOf(await sides(), 'stock', 'votes')).toEqual(['0,1', '0,2']);
    await board.validateBy('');
    expect(await sides()).toMatchObject([{ title: 'milk', col: 'done', votes: 3, stock: -1 }]);
  });

  it('shows real devices the conflict, and no refusal', async () => {
    const board = await Board.open(strategy, undefined);
    const { ann } = await board.card();
    const { id } = ann.entry;
    const pushes: string[] = [];
    const { notes } = world.phone('ben', board.name, {
      resolver: 'merge',
      fetch: holdingNewsInPushes(async (url, init) => {
        if (!String(url).includes('/_bulk_docs')) return fetch(url, init);
        if (pushes.length === 0) await ann.edit({ a: 1 }).push();
        pushes.push(await new Response(init?.body).text());
        return fetch(url, init);
      }),
    });
    await notes.synced();
    await notes.update(id, (now) => ({ ...now, b: 1 }) as object);
    const merges = () => pushes.filter((body) => body.includes('"parents"'));
    await expect.poll(merges, { interval: 5 }).toHaveLength(1);
    await notes.synced();
    expect(await collect(notes.conflicts())).toHaveLength(1);
    expect(notes.sync).toMatchObject({ refused: [], unsent: 0 });
    expect(merges()).toHaveLength(1);
  });
});

describe('a merge under a function', () => {
  const limit = `if (doc.a + doc.b > 1) throw { forbidden: 'Too much.' };`;
  const refuse = (condition: string) => `if (${condition}) throw { forbidden: 'No.' };`;

  it.each([
    ['skips admins', `if (user.roles.indexOf('_admin') >= 0) return;`],
    ['skips a moderator', `if (user.name === 'ann') return;`],
    ['needs a role', refuse(`user.roles.indexOf('staff') < 0`)],
    ['has a list of editors', refuse(`['ann', 'ben'].indexOf(user.name) < 0`)],
    ['fails for anonymous users', 'user.name.toLowerCase();'],
    ['wants the name of the writer', refuse('doc.by !== user.name')],
    ['wants a later time', refuse('old && doc.at <= old.at')],
    ['wants a change', refuse('old && doc.a === old.a && doc.b === old.b && doc.note === old.note')],
  ])('that %s is made unless it breaks a rule', async (_, start) => {
    for (const name of start.includes('staff') ? ['ann', 'ben'] : []) {
      const path = `_users/org.couchdb.user:${name}`;
      await ask(admin.name, 'PUT', path, { ...(await json(admin.name, 'GET', path)), roles: ['staff'] });
    }
    const board = await Board.open('multi-leader', fields, `${start} ${limit}`);
    for (const [change, sideCount] of [
      [{ note: 'hot' }, 1],
      [{ b: 1 }, 2],
    ] as const) {
      const { ann, ben, sides } = await board.card({ ...card, by: 'ann', at: 0 });
      await ann.edit({ a: 1, by: 'ann', at: 1 }).push();
      await ben.edit({ ...change, by: 'ben', at: 2 }).push();
      expect([ann.refusals, ben.refusals, (await sides()).length]).toEqual([[], [], sideCount]);
    }
  });
});

describe('a value that a person changes offline and changes back', () => {
  const schema = `if (!doc._deleted && !/^(todo|doing|done)$/.test(doc.col)) throw { forbidden: 'No such column.' };`;
  const action = fc.record({
    who: fc.constantFrom('ann', 'ben'),
    does: fc.constantFrom(...'todo todo doing done tick tick pull push'.split(' ')),
  });

  it('is merged under a function that allows it as it is without a function', async () => {
    const [checked, free] = [
      await Board.open('multi-leader', fields, schema),
      await Board.open('multi-leader', fields),
    ];
    const { _rev } = await json(admin.name, 'GET', `${free.name}/_design/rules`);
    await ask(admin.name, 'DELETE', `${free.name}/_design/rules?rev=${_rev}`);
    const outcomeOf = async (board: Board, actions: readonly { who: 'ann' | 'ben'; does: string }[]) => {
      const { sides, ...phones } = await board.card();
      for (const { does, who } of actions) {
        const phone = phones[who];
        // Random revision ids choose the side of a conflict that a person sees.
        if (phone.sides.length > 1) break;
        if (does === 'pull' || does === 'push') await phone[does]();
        else phone.edit(({ a }: Json) => (does === 'tick' ? { a: 1 - a } : { col: does }));
      }
      for (const phone of [phones.ann, phones.ben]) await phone.push();
      const shown = await sides();
      return ['col', 'a'].map((name) => new Set(valuesOf(shown, name)));
    };
    const property = fc.property(fc.array(action, { minLength: 4, maxLength: 14, size: 'max' }), async (story) => {
      expect(await outcomeOf(checked, story)).toEqual(await outcomeOf(free, story));
    });
    const examples = ['ann done, ann todo, ben doing', 'ann tick, ben tick, ben tick'];
    await fc.assert(property, { examples: examples.map(told), numRuns: sizeOfRun(4, 200) });
  });

  it('counts in many fields at once, and none of them grants the right to another one', async () => {
    const guard = `if (old && !old.open && doc.title !== old.title && user.name !== 'ann') throw { forbidden: 'No.' };`;
    const itemsOf = (value: number) => Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`item${at}`, value]));
    const first = { items: itemsOf(0), open: false, title: 'tea' };
    const { ann, ben, sides } = await (await Board.open('multi-leader', fields, guard)).card(first);
    await ann.edit({ title: 'milk' }).push();
    await ben
      .edit({ items: itemsOf(1), open: true, title: 'mine' })
      .edit(first)
      .push();
    await ann.edit({ items: itemsOf(2) }).push();
    const wanted = [0, 2].map((value) => ({ ...first, items: itemsOf(value), title: 'milk' }));
    expect(new Set(await sides())).toEqual(new Set(wanted));
  });

  it('yields only to those concurrent values that the person may not replace', async () => {
    const { ann, ben, sides } = await (await Board.open('multi-leader', fields)).card();
    await ann.edit({ title: 'milk', note: 'of Ann' }).push();
    await ben.edit({ title: 'mine', note: 'of Ben' }).edit({ title: 'tea', note: '' }).push();
    expect(valuesOf(await sides(), 'title', 'note')).toEqual(['milk,', 'milk,of Ann']);
  });

  it('stays in a field that shares its check with a protected one', async () => {
    const items = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`item${at}`, 0]));
    const first = { ...card, items };
    const { ann, ben, sides } = await (await Board.open('multi-leader', fields)).card(first);
    await ben.edit({ items: {}, note: 'of Ben', title: 'mine' }).edit(first).push();
    await ann.edit({ note: 'of Ann' }).push();
    expect(valuesOf(await sides(), 'note')).toEqual(['', 'of Ann']);
  });

  it.each([fields, { '*': 'latest' } as const])(
    'obeys any table of moves, and is never lost, under %j',
    async (rules) => {
      const columns = ['todo', 'doing', 'done', 'other'];
      const allMoves = columns.flatMap((from) => columns.flatMap((to) => (from === to ? [] : `${from}>${to}`)));
      const onlyMoves = `
      function col(card) { return card.place && /^(todo|doing|done)$/.test(card.place.col) ? card.place.col : 'other'; }
      if (user.name === 'ben' && col(old) !== col(doc) && old.moves.indexOf(col(old) + '>' + col(doc)) < 0)
        throw { forbidden: 'No such move.' };`;
      const board = await Board.open('multi-leader', rules, onlyMoves);
      const story = async (moves: string[], rival: string, isRivalFirst: boolean) => {
        const { ann, ben, sides } = await board.card({ moves, place: { col: 'todo' } });
        ann.edit({ place: rival === 'other' ? undefined : { col: rival } });
        ben.edit({ place: { col: 'done' } }).edit({ place: { col: 'todo' }, note: 'of Ben' });
        for (const phone of isRivalFirst ? [ann, ben] : [ben, ann]) await phone.push();
        // The device still has its own version vectors, and sends them again.
        await ben.edit({ note: 'again' }).push();
        const shown = (await sides()).map(({ place }) => place?.col ?? 'other');
        const mayReturnFrom = (col: string) => moves.includes(`todo>${col}`) && moves.includes(`${col}>todo`);
        expect(ben.refusals).toEqual([]);
        expect(shown.includes('todo')).toBe(!isRivalFirst || moves.includes(`${rival}>todo`));
        if (rules === fields || !columns.some(mayReturnFrom)) expect(shown).toContain(rival);
        else if (moves.length === allMoves.length) expect(shown).toEqual(['todo']);
      };
      await fc.assert(fc.property(fc.subarray(allMoves), fc.constantFrom('doing', 'other'), fc.boolean(), story), {
        examples: [
          [['todo>done', 'done>todo'], 'doing', false],
          [['other>todo'], 'doing', false],
          [['other>todo'], 'other', false],
          [allMoves, 'doing', false],
        ],
        numRuns: sizeOfRun(10, 300),
      });
    },
  );

  it('loses to a later value under `latest`, also if the function refuses the made-up one', async () => {
    const { ann, ben, sides } = await (await Board.open('multi-leader', { '*': 'latest' }, schema)).card();
    await ben.edit({ col: 'done' }).edit({ col: 'todo' }).push();
    // Each edit is later than its parent, so three are later than two even within a millisecond.
    await ann.edit({ a: 1 }).edit({ a: 0 }).edit({ col: 'doing' }).push();
    expect(valuesOf(await sides(), 'col')).toEqual(['doing']);
  });

  it('keeps a document that somebody deletes meanwhile', async () => {
    const { ann, ben, sides } = await (await Board.open('multi-leader', fields)).card();
    await ann.remove().push();
    await ben.edit({ col: 'done' }).edit({ col: 'todo' }).push();
    expect(await sides()).toEqual([card]);
  });
});

it('comes to rest when the node cannot confirm the version vectors that devices add to a conflict', async () => {
  const board = await Board.open('multi-leader', undefined, '');
  const [ann, ben] = [new Phone(board, 'restless', 'ann'), new Phone(board, 'restless', 'ben')];
  // The node never gets the content of Ann's first revision.
  await (await ann.create({ col: 'new' }).remove().push()).edit({ col: 'todo' }).push();
  await ben.create({ col: 'doing' }).edit({ col: 'done' }).push();
  const historyAfterSyncs = async () => {
    for (const phone of [ann, ben, ann, ben]) await phone.sync();
    return ben.entry.history;
  };
  expect(await historyAfterSyncs()).toBe(await historyAfterSyncs());
  expect(valuesOf(ann.sides, 'col')).toEqual(['done', 'todo']);
});

it('judges an edit against a parent that the node has compacted', async () => {
  const board = await Board.open('multi-leader', fields);
  const [lawful, unlawful] = [await board.card(), await board.card()];
  for (const { ann } of [lawful, unlawful])
    await (await ann.edit({ title: 'milk' }).edit(vote).push()).edit(vote).push();
  await board.compact();
  await lawful.ben.edit({ col: 'done' }).edit(vote).push();
  await unlawful.ben.edit({ title: 'mine' }).push();
  expect(await lawful.sides()).toMatchObject([{ title: 'milk', col: 'done', votes: 3 }]);
  expect([lawful.ben.refusals, unlawful.ben.refusals]).toEqual([[], ['Only the author renames.']]);
});

describe.each(isLong ? strategies : strategies.slice(1, 2))('under rules about people in a %s database', (strategy) => {
  const ownVotes = `
    if (!old || doc._deleted) return;
    if (doc.title !== old.title && user.name !== 'ann') throw { forbidden: 'Only Ann renames.' };
    Object.keys(Object.assign({}, doc.voted, old.voted)).forEach(function (name) {
      if (name !== user.name && doc.voted[name] !== old.voted[name]) throw { forbidden: 'Only your own vote.' };
    });`;
  const action = fc.record({
    who: fc.constantFrom('ann', 'ben'),
    does: fc.constantFrom(...'up up down label label own reload reload pull pull push lost compact'.split(' ')),
  });

  it('counters and sets stay exact, and nobody is refused', async () => {
    const board = await Board.open(strategy, fields, ownVotes);
    const first = { title: '', votes: 0, labels: ['ann 0', 'ben 0'], voted: { ann: 0, ben: 0 } };
    const story = async (actions: readonly { who: 'ann' | 'ben'; does: string }[]) => {
      const { sides, ...phones } = await board.card(first);
      const model = structuredClone(first);
      for (const [at, { does, who }] of actions.entries()) {
        const [phone, step, label] = [phones[who], does === 'up' ? 2 : -1, `${who} ${at % 2}`];
        const changes: Record<string, (now: Json) => object> = {
          up: ({ voted, votes }) => ({ votes: votes + step, voted: { ...voted, [who]: voted[who] + step } }),
          down: (now) => changes.up!(now),
          label: ({ labels }) => ({
            labels: labels.includes(label) ? labels.filter((each: string) => each !== label) : [...labels, label],
          }),
          own: () => (who === 'ann' ? { title: `${at}` } : { col: `${at}` }),
        };
        if (does === 'pull' || does === 'push' || does === 'reload') await phone[does]();
        else if (does === 'lost') await phone.pushInVain();
        else if (does === 'compact') await board.compact();
        else {
          phone.edit(changes[does]!);
          Object.assign(model, changes[does]!(model));
        }
      }
      for (const phone of [phones.ann, phones.ben]) await phone.push();
      // The node needs no device for this.
      const shown = (await sides()).map((side) => ({ ...side, labels: side.labels.sort() }));
      expect([...phones.ann.refusals, ...phones.ben.refusals]).toEqual([]);
      expect(shown).toEqual([{ ...model, labels: model.labels.sort() }]);
    };
    const examples = [
      'ann up, ann reload, ann down, ben up',
      'ann label, ann up, ann label, ann label, ben label, ben up',
      'ben label, ben push, ben compact, ann label',
      'ben down, ann label, ann own, ann push, ben pull, ann down, ann label, ann push, ann compact',
    ];
    await fc.assert(fc.property(fc.array(action, { minLength: 5, maxLength: 20, size: 'max' }), story), {
      examples: examples.map(told),
      numRuns: sizeOfRun(4, 60),
    });
  });

  it('merges an unsent merge whose other parent the node has compacted', async () => {
    const board = await Board.open(strategy, fields, ownVotes);
    const { ann, ben, sides } = await board.card({ votes: 0, labels: [], voted: { ann: 0, ben: 0 } });
    const voteOf = (who: string) => (now: Json) => ({
      ...vote(now),
      voted: { ...now.voted, [who]: now.voted[who] + 1 },
    });
    ben.edit(voteOf('ben'));
    await ann.edit({ labels: ['red'] }).push();
    await ben.pull();
    await ann.edit(voteOf('ann')).edit(voteOf('ann')).push();
    await board.compact();
    await ben.push();
    expect(await sides()).toEqual([{ votes: 3, labels: ['red'], voted: { ann: 2, ben: 1 } }]);
    expect(ben.refusals).toEqual([]);
  });

  it('two people who create and edit one document offline both count', async () => {
    const board = await Board.open(strategy, fields, ownVotes);
    const [ann, ben] = ['ann', 'ben'].map((user) => new Phone(board, 'twice', user).create({ votes: 1 }).edit(vote));
    for (const phone of [ann!, ben!]) await phone.push();
    expect((await ann!.pull()).entry).toMatchObject({ unsent: undefined });
    expect(ann!.sides).toEqual([{ votes: 4 }]);
  });

  it('a person goes on with an unsent merge that the node refuses', async () => {
    const board = await Board.open(strategy, fields, `${ownVotes} if (doc.a + doc.b > 1) throw { forbidden: 'No.' };`);
    for (const isDeleted of [false, true]) {
      const { ann, ben, sides } = await board.card({ ...card, voted: {} });
      await ann.edit({ a: 1, title: 'milk', votes: 1, voted: { ann: 1 } }).push();
      (await ben.edit({ b: 1 }).pull()).edit({ votes: 2, voted: { ann: 1, ben: 1 } });
      await (isDeleted ? ben.remove() : ben).push();
      expect(ben.refusals).toEqual([]);
      if (!isDeleted) await ann.edit({ a: 0 }).push();
      expect(await sides()).toMatchObject(isDeleted ? [] : [{ b: 1, votes: 2, voted: { ann: 1, ben: 1 } }]);
    }
  });
});

it.each([
  ['', ['done,12']],
  [`if (old && doc.votes < old.votes) throw { forbidden: 'No way back.' };`, ['done,11', 'done,11']],
])('judges two edits after the same upgrade each by itself', async (source, shown) => {
  const stays = `if (old && old.col === 'done' && doc.col !== 'done') throw { forbidden: 'It is done.' };`;
  const board = await Board.open('multi-leader', fields, stays + source);
  const { ann, ben, sides } = await board.card({ likes: 10, status: 'todo' });
  ann.upgrade = ben.upgrade = ({ likes, status, ...rest }) => ({ votes: likes, col: status, ...rest });
  await ann.edit(vote).edit({ col: 'done' }).push();
  await ben.edit(vote).push();
  expect([ann.refusals, ben.refusals]).toEqual([[], []]);
  expect(valuesOf(await sides(), 'col', 'votes')).toEqual(shown);
});

it('counts a vote from before a crowd of voters, whose revision the node has compacted', async () => {
  const board = await Board.open('multi-leader', fields);
  const { ann, ben, sides } = await board.card();
  for (let n = 0; n < 18; n++) await ann.reload().edit(vote).push();
  await ben.pull();
  await (await ann.edit(vote).push()).edit(vote).edit({ title: 'milk' }).edit(sell).push();
  await ann.edit(vote).push();
  await board.compact();
  expect((await ben.edit(vote).push()).refusals).toEqual([]);
  expect(await sides()).toMatchObject([{ votes: 22 }]);
});

it.each([
  ['', 1],
  [`if (old && doc.title !== old.title && user.name !== 'ann') throw { forbidden: 'No.' };`, 2],
])('merges an edit whose base is lost only if its sender may overwrite the sides', async (source, sideCount) => {
  const board = await Board.open('multi-leader', fields, source);
  const ann = new Phone(board, 'lost', 'ann').create(card);
  const ben = Object.assign(new Phone(board, 'lost', 'ben'), { entry: ann.entry });
  await ann.edit(vote).edit({ title: 'milk' }).push();
  await ben.edit(vote).push();
  expect(valuesOf((await ann.pull()).sides, 'votes')).toEqual(sideCount === 1 ? ['2'] : ['1', '1']);
});

it('counts once through the replication of an ordinary user, with merges of sides that the target never saw', async () => {
  const [a, b] = [await Board.open('multi-leader', fields, ''), await Board.open('multi-leader', fields, '')];
  const replicate = async (source: Board, target: Board) => {
    const url = `${world.cluster.urls[0]}/${target.name}`;
    const asBen = { url, headers: { authorization: `Basic ${btoa(`ben:${password}`)}` } };
    const request = { source: source.name, target: asBen, use_checkpoints: false };
    expect(await json(admin.name, 'POST', '_replicate', request)).toMatchObject({ ok: true });
    await target.idle();
  };
  const { ann, ben } = await a.card();
  await replicate(a, b);
  const far = await new Phone(b, ann.entry.id, 'ben').pull();
  await far.edit({ labels: [] }).push();
  await ann.edit(vote).edit(vote).edit(vote).push();
  await ben.edit({ col: 'done' }).push();
  await replicate(b, a);
  await far.edit(vote).push();
  await replicate(a, b);
  expect((await new Phone(b, ann.entry.id, 'ann').pull()).sides).toMatchObject([{ votes: 4, labels: [], col: 'done' }]);
});

describe('a dishonest device', () => {
  const strategy = 'single-leader';
  const forging = (change: (fieldVersions: Json) => void) => (revision: DocumentPushOfferRevision) => {
    const fieldVersions = JSON.parse(revision.marks!);
    change(fieldVersions);
    return { ...revision, marks: JSON.stringify(fieldVersions) };
  };

  it.each([undefined, fields])('meets no assertion with any parents and field versions, under %j', async (rules) => {
    const board = await Board.open('multi-leader', rules, '');
    const digest = revisionDigestUnderRules(sha256Digest128, rules);
    /** `#3` stands for the write of the fourth revision. */
    const write = fc.nat(7).map((at) => `#${at}`);
    const [writes, amount] = [fc.array(write, { maxLength: 2 }), fc.nat(2)];
    const byWrite = <Value>(value: fc.Arbitrary<Value>) => fc.dictionary(write, value, { maxKeys: 2 });
    const tally = fc.record(
      { runs: byWrite(amount), base: write, items: byWrite(fc.subarray([0, 1])) },
      { requiredKeys: ['runs'] },
    );
    const vectorWith = (more: object) =>
      fc.record({ heads: writes, past: writes, born: write, ...more }, { requiredKeys: ['heads', 'past'] });
    const members = fc.dictionary(fc.constantFrom('at', 'votes', 'labels', '_attachments'), vectorWith({ tally }));
    const value = fc.constantFrom<unknown>(undefined, 0, 1, ['x'], { inner: 1 });
    const revision = fc.record({
      from: fc.array(fc.nat(7), { minLength: 1, maxLength: 3 }),
      deleted: fc.constantFrom(false, false, false, true),
      content: fc.record({ at: value, votes: value, labels: value }),
      versions: fc.option(
        vectorWith({
          members,
          origin: write,
          times: byWrite(amount),
          isDeletion: fc.boolean(),
          dropped: vectorWith({ members }),
        }),
      ),
    });
    const property = fc.property(fc.array(revision, { maxLength: 7 }), async (revisions) => {
      const { ann } = await board.card();
      const [{ id }, known] = [ann.entry, [ann.entry.versions[0]!.rev]];
      const knownAt = (at: number) => known[at % known.length]!;
      for (const { content, deleted, from, versions } of revisions) {
        const parents = [...new Set(from.map(knownAt))].sort((a, b) => generationOf(b) - generationOf(a));
        const body = Buffer.from(canonicalDocumentBodyOf(content));
        const rev = deriveRevisionId({ parents, body, deleted, attachmentDigests: [] }, digest);
        known.push(rev);
        const marks = JSON.stringify(versions).replace(/#(\d)/g, (_, at) =>
          writeIdOfRevision(knownAt(at), sha256Digest128),
        );
        const merges = parents.length > 1 ? { [rev]: { parents } } : {};
        const device = { user: 'ben', fields: true, marks: { [`${rev} ${id}`]: marks }, merges };
        const _revisions = { start: generationOf(rev), ids: [rev, parents[0]!].map(revisionDigestOf) };
        const docs = [{ ...content, _id: id, _deleted: deleted, _revisions }];
        const rows = await json('ben', 'POST', `${board.name}/_bulk_docs`, { docs, new_edits: false, device });
        expect(rows).toBeOneOf([[], [expect.objectContaining({ error: 'forbidden' })]]);
      }
      expect((await ann.edit(vote).sync()).entry).toMatchObject({ unsent: undefined, refused: undefined });
    });
    await fc.assert(property, { numRuns: sizeOfRun(25, 200) });
  });

  it.each([
    [1, 2],
    [5, 1],
  ])('brings %i votes in a tombstone, which count only if it may cast them', async (votes, counted) => {
    const { ann, ben, sides } = await (await Board.open(strategy, fields)).card();
    await ann.edit({ votes }).remove().push();
    await ben.edit(vote).push();
    expect(valuesOf(await sides(), 'votes')).toEqual([`${counted}`]);
  });

  it('cannot hide votes in the tally of a tombstone', async () => {
    const { ann, ben, sides } = await (await Board.open(strategy, fields)).card();
    const hide = forging(({ counts }) =>
      Object.assign(counts.members.votes.tally.runs, { '2-aaaaaaaaaa': 100, '2-bbbbbbbbbb': -100 }),
    );
    await ann.edit(vote).remove().push(hide);
    await ben.edit(vote).push();
    expect(valuesOf(await sides(), 'votes')).toEqual(['1']);
  });

  it.each([
    ['its time', 'locked', 1],
    ['a write that it claims to have seen', 'locked', 1],
    ['its time', 'open', 0],
  ])('ends a concurrent edit by %s only if it may delete that one: %s', async (claim, col, left) => {
    const source = `if (doc._deleted && old.col === 'locked') throw { forbidden: 'Locked.' };`;
    const board = await Board.open(strategy, claim === 'its time' ? { ...fields, _deleted: 'latest' } : fields, source);
    const { ann, ben, sides } = await board.card();
    const write = writeIdOfRevision((await ben.edit({ col }).push()).entry.versions[0]!.rev, sha256Digest128);
    const forge = forging((claimed) => {
      if (claim === 'its time') claimed.times[claimed.heads[0]] += 30_000;
      else Object.assign(claimed, { past: [write], ends: [ben.entry.versions[0]!.rev] });
    });
    await ann.remove().push(forge);
    expect(await sides()).toHaveLength(left);
  });

  it('shows the counts of a tombstone only to an admin', async () => {
    const board = await Board.open(strategy, fields);
    const { ann } = await board.card({ ...card, labels: ['secret'] });
    const docs = [{ id: (await ann.remove().push()).entry.id }];
    const readBy = (user: string) => ask(user, 'POST', `${board.name}/_bulk_get?origins=true`, { docs });
    expect(await readBy(admin.name)).toContain('secret');
    expect(await readBy('ben')).toSatisfy((text: string) => text.includes('isDeletion') && !text.includes('secret'));
  });

  it('cannot undo a protected change by a merge, a deletion of its side, or a refused parent', async () => {
    const board = await Board.open(strategy, fields);
    const { ann, ben, sides } = await board.card();
    await ann.edit({ title: 'milk', a: 1 }).push();
    const own = (await ben.edit({ col: 'done' }).edit({ b: 1 }).push()).entry.versions[0]!.rev;
    const other = ann.entry.versions[0]!.rev;
    const fresh = async () => new Phone(board, ann.entry.id, 'ben').pull();
    const posing = (await fresh()).edit({}, [own, other]);
    expect((await posing.push()).refusals).toEqual(['Only the author renames.']);
    const [renaming, hiding] = [await fresh(), await fresh()];
    renaming.edit({ title: 'mine', b: 0 }, [own]);
    await renaming.edit({}, [renaming.entry.unsent![0]!, other]).push();
    // The child is taken as an edit of the own side. Its known parent must not end Ann's side afterwards.
    hiding.edit({}, [own, other]).edit({ note: 'hidden' });
    await hiding.push((revision) => ({ ...revision, marks: undefined }));
    const _rev = derivedTombstoneIdOf(other, sha256Digest128);
    const docs = [
      { _id: ann.entry.id, _deleted: true, _revisions: { start: 3, ids: [_rev.slice(2), other.slice(2)] } },
    ];
    expect(await json('ben', 'POST', `${board.name}/_bulk_docs`, { docs, new_edits: false })).toMatchObject([
      { error: 'forbidden' },
    ]);
    expect(valuesOf(await sides(), 'title')).toContain('milk');
    expect(valuesOf(await sides(), 'title')).not.toContain('mine');
  });

  it('cannot end a protected side from a root of its own, or from an unknown parent', async () => {
    const board = await Board.open('multi-leader', undefined);
    const { ann, sides } = await board.card();
    const [{ id }, other] = [ann.entry, ann.entry.versions[0]!.rev];
    const mine = { ...card, author: 'ben', title: 'mine' };
    const push = (docs: object[], merges = {}) =>
      json('ben', 'POST', `${board.name}/_bulk_docs`, {
        docs,
        new_edits: false,
        device: { user: 'ben', fields: true, merges },
      });
    expect(await push([{ ...mine, _id: id, _rev: '1-own' }])).toEqual([]);
    for (const root of ['own', 'unknown']) {
      const [parents, body] = [[`1-${root}` as RevisionId, other], Buffer.from(canonicalDocumentBodyOf(mine))];
      const rev = deriveRevisionId({ parents, body, deleted: false, attachmentDigests: [] }, sha256Digest128);
      const _revisions = { start: 2, ids: [rev.slice(2), root] };
      expect(await push([{ ...mine, _id: id, _revisions }], { [rev]: { parents } })).toMatchObject([
        { error: 'forbidden' },
      ]);
    }
    expect(valuesOf(await sides(), 'title')).toEqual(['mine', 'tea']);
  });

  it.each([
    { arrives: 'earlier', shown: ['milk,todo'], refusals: ['Only the author renames.'] },
    { arrives: 'later', shown: ['milk,done', 'tea,done'], refusals: [] },
  ])(
    'cannot replace a protected value that arrives $arrives by claiming a write',
    async ({ arrives, refusals, shown }) => {
      const board = await Board.open(strategy, { '*': 'latest' });
      const { ann, ben, sides } = await board.card();
      ann.edit({ title: 'milk' });
      const { heads } = JSON.parse(ann.entry.versions[0]!.marks!).members.title;
      if (arrives === 'earlier') await ann.push();
      await ben
        .edit({ col: 'done' })
        .push(forging(({ members }) => Object.assign(members, { title: { ...members.col, past: heads } })));
      await ann.push();
      expect(valuesOf(await sides(), 'title', 'col')).toEqual(shown);
      expect(ben.refusals).toEqual(refusals);
    },
  );

  describe('cannot defeat the write of a protected field by a false upgrade', () => {
    const guard = `if (doc.owner !== (old || {}).owner && user.name !== 'ann') throw { forbidden: 'Only Ann.' };`;
    const later = async (ms = Date.now()) => expect.poll(() => Date.now()).toBeGreaterThan(ms + 5);

    const renamed = (from: string[], to: string) => ({ moved: [{ from, to, rename: true }] });

    it.each([
      { owner: undefined, claim: renamed(['owner'], 'note'), owners: ['', 'ann'] },
      { owner: 'ben', claim: renamed(['owner', 'name'], 'note'), owners: ['ann'] },
      { owner: 'ben', claim: { replaced: [['owner']] }, owners: ['ann'] },
      { owner: 'ben', claim: { ...renamed(['col'], 'owner'), applied: ['col'] }, owners: ['ann'] },
    ])('in a request with $claim', async ({ claim, owner, owners }) => {
      const board = await Board.open(strategy, { '*': 'latest' }, guard);
      const { ann, sides } = await board.card({ ...card, owner });
      ann.edit({ owner: 'ann' });
      await later();
      const path = `${board.name}/${ann.entry.id}`;
      await json('ben', 'PUT', path, { ...(await json('ben', 'GET', path)), col: 'done' });
      const changed = { ...(await json('ben', 'GET', path)), col: undefined, note: 'of Ben' };
      const upgrades = encodeURIComponent(JSON.stringify([claim]));
      expect(await json('ben', 'PUT', `${path}?upgrades=${upgrades}`, changed)).toMatchObject({ ok: true });
      await ann.push();
      expect(valuesOf(await sides(), 'owner')).toEqual(owners);
    });

    it('in a first revision', async () => {
      const board = await Board.open(strategy, { '*': 'latest' }, guard);
      const [ann, ben] = [new Phone(board, 'a', 'ann'), new Phone(board, 'a', 'ben')];
      ben.upgrade = ({ owner, ...rest }) => ({ ...rest, note: owner ?? rest.note });
      await ann.create({ owner: 'ann' }).push();
      await later();
      // Without the write that has no time, `latest` would choose the removal.
      await ben.create({ note: 'of Ben' }).push(forging(({ members }) => members.owner.heads.pop()));
      expect(valuesOf((await ann.pull()).sides, 'owner')).toEqual(['', 'ann']);
    });
  });

  it('cannot replace the write of another side by claiming to have seen it', async () => {
    const board = await Board.open(strategy, fields);
    const { ann, ben, sides } = await board.card();
    await ann.edit({ title: 'milk', note: 'of Ann' }).push();
    const { heads } = JSON.parse(ann.entry.versions[0]!.marks!).members.note;
    // The unclaimed title keeps the node from taking Ann's side into the base.
    await ben.edit({ note: 'of Ben' }).push(forging(({ members }) => members.note.past.push(...heads)));
    expect(valuesOf(await sides(), 'note')).toEqual(['of Ann', 'of Ben']);
  });

  it('cannot keep an item from being removed by adding it again', async () => {
    const guard = `if (old && String(doc.labels) !== String(old.labels) && user.name !== 'ann') throw { forbidden: 'No.' };`;
    const board = await Board.open(strategy, fields, guard);
    const { ann, ben, sides } = await board.card();
    await ben
      .edit({ labels: [] })
      .edit({ labels: ['x'], col: 'done' })
      .push();
    await ann.edit({ labels: [] }).push();
    expect(await sides()).toMatchObject([{ labels: [], col: 'done' }]);
  });

  it.each<[string, (runs: Json, others: Json, earlier: string) => object]>([
    ['a tally beyond its value', (runs) => ({ [Object.keys(runs)[0]!]: 1000 })],
    ['parts that cancel each other out', (runs, _, earlier) => ({ [Object.keys(runs)[0]!]: 1000, [earlier]: -999 })],
    [
      "another person's run",
      (runs, others) => ({ [`${Object.keys(runs)[0]}~${Object.keys(others)[0]!.slice(-10)}`]: 1 }),
    ],
  ])('cannot change a count by %s', async (_, forge) => {
    const board = await Board.open(strategy, fields);
    const { ann, ben, sides } = await board.card();
    await ann.edit(vote).push();
    const others = JSON.parse(ann.entry.versions[0]!.marks!).members.votes.tally.runs;
    await ben
      .edit({ col: 'done' })
      .edit(vote)
      .push(
        forging(({ members: { col, votes } }) => {
          votes.tally.runs = forge(votes.tally.runs, others, col.heads[0].split('~')[0]);
        }),
      );
    expect(valuesOf(await sides(), 'votes')).toEqual(['1', '1']);
  });

  it.each(['other rules', 'no rules'])(
    'cannot have the votes of another side counted again by claiming %s',
    async (claim) => {
      const board = await Board.open(strategy, fields);
      const { ann, ben, sides } = await board.card();
      for (const change of [vote, vote, vote, { note: 'of Ann' }]) await ann.edit(change).push();
      const { note } = JSON.parse(ann.entry.versions[0]!.marks!).members;
      board.fields = claim === 'no rules' ? undefined : { at: 'latest' };
      ben.edit({ votes: 4, note: 'of Ann' });
      board.fields = fields;
      // The note makes Ann's side a part of the base, so the function sees one vote.
      await ben.push(forging(({ members }) => Object.assign(members, { note })));
      expect(valuesOf(await sides(), 'votes')).toEqual(['3', '4']);
    },
  );
});

it.each([
  { count: 1, fitting: 50 },
  { count: 250, fitting: 5 },
])('a quota takes $fitting of 50 documents with $count moved fields', async ({ count, fitting }) => {
  const { name } = await Board.open('multi-leader', { '*': 'latest' }, '');
  await ask(admin.name, 'PUT', `_node/_local/_config/database_bytes_max/${name}`, '200000' as never);
  const moved = Array.from({ length: count }, (_, at) => ({ from: [`old${at}`], to: 'title' }));
  const body = { docs: Array(50).fill({ title: 'tea' }), upgrades: Array(50).fill({ moved }) };
  expect((await json('ben', 'POST', `${name}/_bulk_docs`, body)).filter(({ ok }: Json) => ok)).toHaveLength(fitting);
});

describe.each([
  `(card) => (typeof card.memo === 'string' ? undefined : 'Needs a memo.')`,
  '(card) => void card.memo.trim()',
])('a renamed field under the validation %s of a config file', (validate) => {
  const upgrade = ({ note, ...card }: Json) => ({ ...card, memo: note ?? card.memo });

  it.each([true, false])('ends with its later value (which arrives first: %s)', async (isFirst) => {
    const guard = `(${buildValidationFunction(validate, String(upgrade))})(doc, old, user);`;
    const { ann, ben, sides } = await (await Board.open('multi-leader', { '*': 'latest' }, guard)).card();
    ann.upgrade = upgrade;
    await ann.edit({ a: 1 }).push();
    ben.edit({ note: 'oat' });
    const editedMs = Date.now();
    await expect.poll(() => Date.now()).toBeGreaterThan(editedMs + 5);
    ann.edit({ memo: 'soy' });
    for (const phone of isFirst ? [ann, ben] : [ben, ann]) await phone.push();
    expect([...ann.refusals, ...ben.refusals]).toEqual([]);
    expect(valuesOf((await sides()).map(upgrade), 'memo')).toEqual(['soy']);
  });
});
