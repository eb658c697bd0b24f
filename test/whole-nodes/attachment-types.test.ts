/** The law: the content type of a file is part of its value. Concurrent types conflict, and one revision has one type on all nodes. */

import { describe, expect, it } from 'vitest';
import { expectToHoldOn } from './expect-to-hold.ts';
import type { World } from './world.ts';

interface Side {
  readonly _rev: string;
  readonly _attachments: { readonly photo: { readonly content_type: string } };
}

const three = [undefined, undefined, undefined];
const pauseMs = 70_000;
const photoOf = (type: string) => ({ _attachments: { photo: { content_type: type, data: btoa('cat') } } });
const typeOf = (side: Side) => side._attachments.photo.content_type;

async function askAt(world: World, at: number, line: string, body?: object) {
  const { json, status } = await world.ask('admin', world.cluster.members[at]!, line, body);
  expect(status, JSON.stringify(json)).toBeLessThan(300);
  return json;
}

/** Two nodes that are apart each replace the same revision. */
async function writeApart(world: World, first: object, edits: readonly object[]): Promise<void> {
  const { rev } = await askAt(world, 0, 'PUT /photos/cat', first);
  await world.time.wait(pauseMs);
  const heal = world.network.cut(() => true);
  for (const [at, edit] of edits.entries()) await askAt(world, at, `PUT /photos/cat?rev=${rev}`, edit);
  heal();
}

/** The sides that all nodes have, the winner first. */
async function agreedSides(world: World): Promise<Side[]> {
  await world.time.wait(2 * pauseMs);
  const sidesAt = async (at: number): Promise<Side[]> => {
    const { _conflicts = [], _rev } = await askAt(world, at, 'GET /photos/cat?conflicts=true');
    return Promise.all([_rev, ..._conflicts].map((rev) => askAt(world, at, `GET /photos/cat?rev=${rev}`)));
  };
  const [first, ...others] = await Promise.all([0, 1, 2].map(sidesAt));
  expect(others).toEqual([first, first]);
  return first!;
}

const leaderless = { strategy: 'leaderless', r: 1, w: 1 };

describe.each([
  { strategy: 'multi-leader', resolver: 'keep' },
  { strategy: 'multi-leader', resolver: 'merge' },
  { strategy: 'multi-leader', fields: { '*': 'conflict' } },
  { ...leaderless, resolver: 'siblings' },
  { ...leaderless, resolver: 'merge' },
])('%j', (replication) => {
  it.each([
    ['correct', photoOf('text/plain')],
    ['attach', {}],
  ])('shows a conflict when two people %s a file with different types, and takes the chosen one', (_, first) =>
    expectToHoldOn(three, async (world) => {
      await world.insist('admin', 'PUT /photos', { replication });
      await writeApart(world, first, [photoOf('image/png'), photoOf('image/jpeg')]);
      const sides = await agreedSides(world);
      expect(sides.map(typeOf).sort()).toEqual(['image/jpeg', 'image/png']);
      const { attachments } = await askAt(world, 2, 'GET /photos/cat?explain_conflicts=true');
      expect(attachments).toMatchObject([
        { name: 'photo', sides: sides.map((side) => ({ value: expect.stringContaining(typeOf(side)) })) },
      ]);

      const merged = { _attachments: sides[1]!._attachments };
      await askAt(world, 2, 'POST /photos/_conflicts/cat', { merged, sides: sides.map(({ _rev }) => _rev) });
      expect((await agreedSides(world)).map(typeOf)).toEqual([typeOf(sides[1]!)]);
    }),
  );
});

it('makes one revision of two edits that attach a file with the same type', () =>
  expectToHoldOn(three, async (world) => {
    await world.insist('admin', 'PUT /photos', { replication: { strategy: 'multi-leader' } });
    await writeApart(world, {}, [photoOf('image/png'), photoOf('image/png')]);
    expect((await agreedSides(world)).map(typeOf)).toEqual(['image/png']);
  }));
