/** A database with one item, and people whose app is at version 1 or at version 2, for the tests of `upgrade`. */

import { expect } from 'vitest';
import type { Patch } from '../../src/sdk/client/types/client-types.ts';
import type { DeviceDatabase, Doc, Settings } from '../../src/sdk/device/device.ts';
import { type Line, noNetwork, type RuledWorld } from './ruled-world.ts';

export interface Item {
  /** Version 2 calls it `title`. */
  readonly name?: string | undefined;
  readonly title?: string | undefined;
  readonly aisle?: string;
  readonly note?: string;
  readonly count?: number;
}

type Person = Awaited<ReturnType<ShoppingList['person']>>;

export class ShoppingList {
  readonly name: string;
  upgrade = ({ name, ...item }: Doc<Item>): Doc<Item> => ({ aisle: 'none', ...item, title: name ?? item.title });
  readonly #world: RuledWorld;

  private constructor(world: RuledWorld, name: string) {
    this.#world = world;
    this.name = name;
  }

  /** @param first undefined for an empty list */
  static async create(
    world: RuledWorld,
    fields: Settings['fields'],
    first: Item | undefined,
    strategy: Settings['strategy'] = 'multi-leader',
    more: { readonly resolver?: 'text' } = {},
  ): Promise<ShoppingList> {
    const { name, remote } = await world.emptyBoard({ strategy, ...(fields && { fields }), ...more } as Settings);
    if (first) await remote.put({ _id: 'a', ...(first as object) });
    return new ShoppingList(world, name);
  }

  /** The person's next tab runs the version that `isUpdated` tells, on the same storage. */
  async person(isUpdated: boolean) {
    const world = this.#world;
    const { storage } = await world.person(this.name);
    const person = {
      isUpdated,
      storage,
      tab: async <Result>(
        line: Line | undefined,
        work: (items: DeviceDatabase<Item>) => Promise<Result>,
      ): Promise<Result> => {
        const options = { isNew: true, storage, ...(person.isUpdated && { upgrade: this.upgrade }) };
        return (await world.person(this.name, options as object)).tab(line, work as never);
      },
      patch: (patch: Patch<Item>) => person.tab(noNetwork, (items) => items.patch('a', patch)),
      sync: () =>
        person.tab(undefined, async (items) => {
          await items.synced();
          await world.node.databases.get(this.name).conflictsSettled();
          return items.sync.refused;
        }),
    };
    return person;
  }

  /** The sides that all these people see once they have synced. */
  async sidesAfter(...people: Person[]): Promise<Item[]> {
    for (const person of [...people, ...people]) expect(await person.sync()).toEqual([]);
    const [first, ...others] = await Promise.all(people.map((person) => person.tab(noNetwork, sidesIn)));
    for (const other of others) expect(other).toEqual(first);
    return first!.map(({ _id, _rev, ...item }) => item);
  }
}

export async function sidesIn(items: DeviceDatabase<Item>): Promise<Doc<Item>[]> {
  const { _conflicts = [], _rev } = (await items.get('a', { conflicts: true })) ?? {};
  return Promise.all([_rev ?? [], _conflicts].flat().map(async (rev) => (await items.get('a', { rev }))!));
}
