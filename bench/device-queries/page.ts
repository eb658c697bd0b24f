/** The page of the part `device-queries`: the same queries for `tercet/device`, Dexie and a plain array. The array checks all results. */

import type { Query } from '../../src/sdk/client/client.ts';
import { openDevice } from '../../src/sdk/device/device.ts';
import { boardColumns, type Card, cardsOf } from './cards.ts';
import type { DeviceQueryMeasurement, DeviceQuerySystem } from './rows.ts';

type Cards = readonly Card[];

interface Board {
  fill(): Promise<unknown>;
  get(id: string): Promise<unknown>;
  byIds(ids: string[]): Promise<Cards>;
  /** The first cards of a column, by `order`. */
  column(col: string): Promise<Cards>;
  /** The first cards from a date on, by `due`. */
  dueFrom(due: number): Promise<Cards>;
  /** The cards whose title matches, by `order`. */
  search(pattern: string): Promise<Cards>;
  watchColumn(col: string, show: (cards: Cards) => void): void;
  put(card: Card): Promise<unknown>;
}

/** The part of Dexie that is used. */
interface DexieCollection {
  between(lower: unknown, upper: unknown): DexieCollection;
  limit(count: number): DexieCollection;
  toArray(): Promise<Card[]>;
}
declare const Dexie: {
  new (
    name: string,
  ): {
    version(version: number): { stores(schema: object): void };
    table(name: string): Pick<Board, 'get' | 'put'> & {
      bulkAdd(cards: Cards): Promise<unknown>;
      bulkGet(ids: string[]): Promise<Cards>;
      where(index: string): DexieCollection;
      toArray(): Promise<Card[]>;
    };
  };
  readonly minKey: unknown;
  readonly maxKey: unknown;
  liveQuery(query: () => Promise<Cards>): { subscribe(show: (cards: Cards) => void): void };
};

const limit = 50;
const rangeLength = 1_000;
const repeatsMax = 21;
const repeatsMin = 3;
const repeatingMsMax = 1_500;
/** A slow machine builds an index at this speed. */
const indexedCardsPerMs = 25;

const byOrder = (a: Card, b: Card) => (a.order < b.order ? -1 : 1);

function searchIn(cards: Cards, pattern: string): Cards {
  const expression = new RegExp(pattern);
  return cards
    .filter(({ title }) => expression.test(title))
    .sort(byOrder)
    .slice(0, limit);
}

const boards: Record<DeviceQuerySystem, (cards: Cards, url: string, database: string) => Board> = {
  tercet(_, url, database) {
    const cards = openDevice(url).database<Card>(database);
    const find = async (query: Query<Card>) => (await cards.find({ ...query, limit }).page()).documents;
    const ofColumn = (col: string) => ({ selector: { type: 'card', col }, sort: ['order'], limit }) as const;
    return {
      fill: () => cards.synced({ deadlineMs: 120_000 }),
      get: (id) => cards.get(id),
      byIds: (ids) => find({ selector: { _id: { $in: ids } } }),
      column: (col) => find(ofColumn(col)),
      dueFrom: (due) => find({ selector: { due: { $gte: due, $lt: due + rangeLength } }, sort: ['due'] }),
      search: (pattern) => find({ selector: { title: { $regex: pattern } }, sort: ['order'] }),
      async watchColumn(col, show) {
        for await (const shown of cards.live(ofColumn(col))) show(shown);
      },
      put: (card) => cards.put(card),
    };
  },
  dexie(all) {
    const dexie = new Dexie('board');
    dexie.version(1).stores({ cards: '_id, [type+col+order], due' });
    const cards = dexie.table('cards');
    const first = (index: string, lower: unknown, upper: unknown) =>
      cards.where(index).between(lower, upper).limit(limit).toArray();
    const column = (col: string) => first('[type+col+order]', ['card', col, Dexie.minKey], ['card', col, Dexie.maxKey]);
    return {
      fill: () => cards.bulkAdd(all),
      get: (id) => cards.get(id),
      byIds: (ids) => cards.bulkGet(ids),
      column,
      dueFrom: (due) => first('due', due, due + rangeLength),
      // Dexie's own `filter` moves a cursor, which is slower than reading all cards at once.
      search: async (pattern) => searchIn(await cards.toArray(), pattern),
      watchColumn: (col, show) => Dexie.liveQuery(() => column(col)).subscribe(show),
      put: (card) => cards.put(card),
    };
  },
  array(all) {
    // Parsed like the cards of the others. Strings that were joined in this page would be slower to compare.
    const cards: Card[] = JSON.parse(JSON.stringify(all));
    const watchers: (() => void)[] = [];
    const column = (col: string) =>
      cards
        .filter((card) => card.type === 'card' && card.col === col)
        .sort(byOrder)
        .slice(0, limit);
    return {
      fill: async () => {},
      get: async (id) => cards.find(({ _id }) => _id === id),
      async byIds(ids) {
        const wanted = new Set(ids);
        return cards.filter(({ _id }) => wanted.has(_id));
      },
      column: async (col) => column(col),
      dueFrom: async (from) =>
        cards
          .filter(({ due }) => due >= from && due < from + rangeLength)
          .sort((a, b) => a.due - b.due)
          .slice(0, limit),
      search: async (pattern) => searchIn(cards, pattern),
      watchColumn(col, show) {
        watchers.push(() => show(column(col)));
        show(column(col));
      },
      async put(card) {
        cards[cards.findIndex(({ _id }) => _id === card._id)] = card;
        for (const watcher of watchers) watcher();
      },
    };
  },
};

type Place = readonly [system: DeviceQuerySystem, url: string, database: string, count: number];

export async function fill([system, url, database, count]: Place): Promise<void> {
  await boards[system](cardsOf(count), url, database).fill();
}

/** The milliseconds of each repeat. The page must be new, and the board filled. */
export async function measure([system, url, database, count]: Place): Promise<
  Record<DeviceQueryMeasurement, number[]>
> {
  const cards = cardsOf(count);
  const model = boards.array(cards, url, database);
  const [openMs, board] = await timed(async () => {
    const opened = boards[system](cards, url, database);
    await opened.get(cards[0]!._id);
    return opened;
  });
  const idsOf = (found: Cards) => found.map(({ _id }) => _id).join();
  const checked = (query: (board: Board, repeat: number) => Promise<Cards>) => async (repeat: number) => {
    const [ms, found] = await timed(() => query(board, repeat));
    if (found.length === 0 || idsOf(found) !== idsOf(await query(model, repeat)))
      throw new Error(`${system} gave a wrong result for ${query}`);
    return ms;
  };
  const column = checked((each, repeat) => each.column(boardColumns[repeat % boardColumns.length]!));
  const scatteredIds = (repeat: number) =>
    Array.from({ length: limit }, (_, at) => cards[at * (count / limit) + repeat]!._id);
  return {
    open: [openMs],
    first: [await column(boardColumns.length - 1)],
    equality: await repeatedWithIndex(count, column),
    ids: await repeated(checked((each, repeat) => each.byIds(scatteredIds(repeat)))),
    range: await repeatedWithIndex(
      count,
      checked((each, repeat) => each.dueFrom(Math.floor((repeat * count) / repeatsMax))),
    ),
    scan: await repeatedWithIndex(
      count,
      checked((each, repeat) => each.search(`topic${repeat} `)),
    ),
    edit: await editsUnderLiveQueries(board),
  };
}

/** An edit has ended when it is stored, its column shows it, and the tasks that it has queued have run. */
async function editsUnderLiveQueries(board: Board): Promise<number[]> {
  const shown = new Map<string, Cards>();
  let onShow = () => {};
  const until = (isShown: () => boolean) =>
    new Promise<void>((resolve) => {
      onShow = () => isShown() && resolve();
      onShow();
    });
  for (const col of boardColumns)
    board.watchColumn(col, (cards) => {
      shown.set(col, cards);
      onShow();
    });
  await until(() => shown.size === boardColumns.length);
  return repeated(async (repeat) => {
    await new Promise((resolve) => setTimeout(resolve, 40));
    const col = boardColumns[repeat % boardColumns.length]!;
    const card = shown.get(col)![repeat]!;
    const votes = card.votes + 1;
    const [ms] = await timed(async () => {
      await Promise.all([board.put({ ...card, votes }), until(() => shown.get(col)![repeat]!.votes === votes)]);
      await nextTask();
    });
    return ms;
  });
}

/** A timer may wait four milliseconds. */
function nextTask(): Promise<unknown> {
  const { port1, port2 } = new MessageChannel();
  return new Promise((resolve) => {
    Object.assign(port1, { onmessage: resolve });
    port2.postMessage(0);
  });
}

async function timed<Result>(work: () => Promise<Result>): Promise<[ms: number, Result]> {
  const beganMs = performance.now();
  const result = await work();
  return [performance.now() - beganMs, result];
}

/** The device builds an index in the background, after the first query of its shape. */
async function repeatedWithIndex(count: number, measureOne: (repeat: number) => Promise<number>): Promise<number[]> {
  await measureOne(0);
  await new Promise((resolve) => setTimeout(resolve, count / indexedCardsPerMs));
  return repeated(measureOne);
}

async function repeated(measureOne: (repeat: number) => Promise<number>): Promise<number[]> {
  const times: number[] = [];
  const endMs = performance.now() + repeatingMsMax;
  while (times.length < repeatsMin || (times.length < repeatsMax && performance.now() < endMs))
    times.push(await measureOne(times.length));
  return times;
}
