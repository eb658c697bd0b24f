/** The law of "Erase a person": a day later, no key and no value of any node has the data. The files are in conformance/erased-files. */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { expectToHold } from './expect-to-hold.ts';
import { admin } from './machines/cluster.ts';
import { changeMembers, startNewNode } from './members.ts';
import type { Replication } from './model/documents.ts';
import { Operator } from './operator.ts';
import { PersonalData } from './personal-data.ts';
import { findRemains, passErasureTime, requireErased } from './remains.ts';
import { openEditor } from './steps/edit-live.ts';
import type { World } from './world.ts';

const seeds = { threeNodes: 27, fourNodesInRegions: 11 };
const yearMs = 365 * 86_400_000;

const singleLeader: Replication = { strategy: 'single-leader', resolver: 'keep' };
const multiLeader: Replication = { strategy: 'multi-leader', resolver: 'merge' };
/** A shorter window in any database would make the node look at all hints of that age. */
const leaderless = { strategy: 'leaderless', resolver: 'siblings', hint_window_ms: yearMs } as const;

function withPerson(seed: number, work: (world: World, person: PersonalData) => Promise<void>): Promise<void> {
  const prelude = (world: World) =>
    work(world, new PersonalData(world, new SeededRandom(seed), [singleLeader, multiLeader, leaderless]));
  return expectToHold({ seed, steps: [] }, { prelude });
}

/** Proves that the search sees each text while it is there. @returns the places */
async function expectAllFound(world: World, { markers }: PersonalData): Promise<readonly string[]> {
  const found = await findRemains(world, markers);
  expect(new Set(found.map(({ marker }) => marker))).toEqual(new Set(markers));
  return found.map(({ place }) => place);
}

async function ownersOf(world: World, database: string) {
  const { json } = await world.insist('admin', `GET /${database}/_replication`);
  const owners = json.replicas.flatMap(({ kind, node }: Record<string, string>) => (kind === 'owner' ? [node] : []));
  return world.cluster.members.filter(({ name }) => owners.includes(name));
}

it('leaves nothing in regions, on a fallback node, in hints, or on a node that was away', () =>
  withPerson(seeds.fourNodesInRegions, async (world, person) => {
    const { cluster, time } = world;
    // Whichever node is away owns the private database, so that a write to it leaves a hint.
    const onAllNodes = { ...leaderless, n: 4 };
    await person.createDatabases(onAllNodes);
    await Operator.of(world).untilCalm();
    const owners = await ownersOf(world, person.databases[3]!);
    const fallback = cluster.members.find((host) => !owners.includes(host))!;
    const anna = `/${person.databases[3]}/_local/anna`;
    await world.insist('admin', `PUT ${anna}`, {});
    await owners[0]!.stop();
    await time.wait(3_000);
    await person.write();
    await world.insist('admin', `PUT ${anna}`, {});
    await person.writeDrafts();
    await cluster.start(owners[0]!);
    await Operator.of(world).untilCalm();
    // This owner has missed the latest version, and its deletion has to end that one too.
    expect((await world.ask('admin', owners[0]!, `DELETE ${anna}`)).status).toBe(200);
    expect((await world.ask('admin', owners[0]!, `GET ${anna}`)).status).toBe(404);
    await person.buildIndexes();
    for (const database of person.databases.slice(2)) {
      const { revisions } = (await world.insist('admin', `GET /${database}/purged?revisions=graph`)).json;
      expect(revisions).toMatchObject([{ user: admin.name }]);
    }
    await fallback.stop();
    await person.writePrivate('late');
    await time.wait(3_000);
    expect(await expectAllFound(world, person)).toEqual(expect.arrayContaining(['R', 'H', 'Dh', 'DA', 'Dl', 'index']));

    await person.erase();
    await person.eraseDraftsAt(cluster.members.filter((host) => host !== fallback));
    await passErasureTime(world);
    const remains = await findRemains(world, person.markers);
    expect(
      remains
        .filter(({ host }) => host !== fallback.name)
        .map((remain) => Object.values(remain))
        .join(),
    ).toBe('');
    expect(remains).toContainEqual({
      marker: expect.stringContaining('shared2-replaced'),
      host: fallback.name,
      place: 'Dh',
    });

    await cluster.start(fallback);
    await time.wait(5_000);
    await person.eraseDraftsAt([fallback]);
    await passErasureTime(world);
    await requireErased(world, person.markers);
  }));

it('leaves no tombstone with fields on a fallback node, after the owners have forgotten it', () => {
  const prelude = async (world: World) => {
    const { cluster, time } = world;
    await world.insist('admin', 'PUT /notes', { replication: { strategy: 'leaderless' } });
    await Operator.of(world).untilCalm();
    const [away] = await ownersOf(world, 'notes');
    await away!.stop();
    await time.wait(3_000);
    await world.insist('admin', 'PUT /notes/gone', { _deleted: true, secret: 'last-words' });
    await cluster.start(away!);
    await Operator.of(world).untilCalm();
    time.jump(35 * 86_400_000);
    await world.eventually('erased data is gone', async () => {
      const holders = await findRemains(world, ['last-words']);
      return holders.length === 1 ? undefined : `${holders.length} nodes have the tombstone`;
    });
    await world.insist('admin', 'POST /notes/_compact', {});
    await passErasureTime(world);
    await requireErased(world, ['last-words']);
  };
  return expectToHold({ seed: seeds.fourNodesInRegions, steps: [] }, { prelude });
});

it.each(['deleted', 'written anew', 'while the others are away'])(
  'empties the tombstones that only an owner with an old checkpoint has: %s',
  (state) => {
    const prelude = async (world: World) => {
      const { cluster, time } = world;
      const [held, ...others] = cluster.members;
      const ask = async (line: string, body?: object) => (await world.ask('admin', held!, line, body)).json;
      const markers = ['last-words', 'last-file'];
      await world.insist('admin', 'PUT /notes', { replication: { strategy: 'leaderless' } });
      await Operator.of(world).untilCalm();
      const sides = ['a', 'b'].map((side) => ({ _id: 'gone', _rev: `1-${side.repeat(32)}` }));
      await ask('POST /notes/_bulk_docs', { docs: sides, new_edits: false });
      await Operator.of(world).untilCalm();
      const { last_seq } = await ask('GET /notes/_changes');
      await ask('PUT /notes/_local/reader', { last_seq });
      const _attachments = { file: { content_type: 'image/png', data: btoa(markers[1]!) } };
      for (const side of sides)
        await ask('PUT /notes/gone', { ...side, _deleted: true, _attachments, secret: markers[0] });
      await Operator.of(world).untilCalm();
      time.jump(20 * 86_400_000);
      await held!.stop();
      await cluster.start(held!);
      await Operator.of(world).untilCalm();
      time.jump(15 * 86_400_000);
      await world.eventually('erased data is gone', async () => {
        const holders = [...new Set((await findRemains(world, ['last-words'])).map(({ host }) => host))].join();
        return holders === held!.name ? undefined : `${holders} have the tombstones`;
      });
      if (state === 'written anew') await world.ask('admin', others[0]!, 'PUT /notes/gone', {});
      await ask('PUT /notes/recent', { _deleted: true, kind: 'note' });
      await ask('POST /notes/_compact', {});
      if (state === 'while the others are away') {
        for (const host of others) await host.stop();
        await passErasureTime(world);
        for (const host of others) await cluster.start(host);
      }
      await passErasureTime(world);
      await requireErased(world, markers);
      const { results } = await ask(`GET /notes/_changes?include_docs=true&since=${last_seq}`);
      expect(results.map(({ doc }: { doc: Record<string, string> }) => doc.kind ?? doc._id).sort()).toEqual([
        'gone',
        'note',
      ]);
    };
    return expectToHold({ seed: seeds.threeNodes, steps: [] }, { prelude });
  },
);

it('leaves nothing with a witness and a learner, although the nodes restart meanwhile', () =>
  withPerson(seeds.threeNodes, async (world, person) => {
    const { cluster, time } = world;
    const random = new SeededRandom(1);
    for (const kind of ['witness', 'learner']) {
      const host = await startNewNode(world, random);
      const words = ['add', `${host.name}=${host.url}`, `--${kind}`];
      await changeMembers(world, random, words, (kinds) => kinds.get(host.name) === kind);
      cluster.members.push(host);
    }
    await person.createDatabases(singleLeader);
    await person.write();
    await person.writeDrafts();
    await person.deleteAccountWithProfile();
    await Operator.of(world).untilCalm();
    await person.buildIndexes();
    await expectAllFound(world, person);
    await person.erase();
    await person.eraseDraftsAt(cluster.members);
    await time.wait(3_000);
    await passErasureTime(world, async (hour) => {
      // The first node never runs for the six hours between two rounds.
      const host = cluster.members[0]!;
      await (hour === 6 ? host.kill() : host.stop());
      await cluster.start(host);
    });
    await requireErased(world, person.markers);

    const { rows } = (await world.insist('admin', `GET /${person.databases[1]}/_design/views/_view/secrets`)).json;
    expect(rows).toEqual([{ key: null, value: 1 }]);
  }));

it('leaves nothing of the sides of a conflict, or of the versions of a live text', () => {
  const prelude = async (world: World) => {
    const ask = async (line: string, body?: object) => (await world.insist('admin', line, body)).json;
    await ask('PUT /pages?strategy=multi-leader');
    await ask('PUT /pages/_security', { members: { names: ['anna'] } });
    const sides = ['gone', 'kept'].flatMap((_id) =>
      ['a', 'b'].map((side) => ({ _id, _rev: `1-${side.repeat(32)}`, secret: `secret-${_id}-${side}` })),
    );
    await ask('POST /pages/_bulk_docs', { docs: sides, new_edits: false });
    const place = { world, database: { name: 'pages' }, host: world.cluster.members[0]! };
    const editor = openEditor(place, 'anna', new SeededRandom(1));
    await world.time.wait(1_000);
    // `yjs` is base64, which has one of the three copies in each alignment.
    const words = '12 Secret Street';
    editor.text.insert(0, words.repeat(3));
    await world.time.wait(3_000);
    editor.leave();
    await world.time.wait(3_000);
    const markers = [...sides.map(({ secret }) => secret), words, btoa(words.slice(0, 15))];
    expect(new Set((await findRemains(world, markers)).map(({ marker }) => marker))).toEqual(new Set(markers));

    for (const { id } of (await ask('GET /pages/_changes')).results) {
      const winner = id === 'gone' ? undefined : (await ask(`GET /pages/${id}`))._rev;
      const leaves: { ok: { _rev: string } }[] = await ask(`GET /pages/${id}?open_revs=all`);
      await ask('POST /pages/_purge', { [id]: leaves.map(({ ok }) => ok._rev).filter((leaf) => leaf !== winner) });
      if (winner !== undefined)
        await ask(`PUT /pages/${id}`, { _rev: winner, ...(id === 'page' && { text: 'removed', yjs: null }) });
    }
    await ask('POST /pages/_compact', {});
    await world.time.wait(3_000);
    await passErasureTime(world);
    await requireErased(world, markers);
  };
  return expectToHold({ seed: seeds.threeNodes, steps: [] }, { prelude });
});

it('does not bring a purged text back from a node where it was only open', () => {
  const prelude = async (world: World) => {
    const { cluster, network, time } = world;
    await world.insist('admin', 'PUT /pages?strategy=multi-leader');
    const { rev } = (await world.insist('admin', 'PUT /pages/page', { text: 'secret' })).json;
    const open = async (at: number) => {
      await time.wait(500);
      const place = { world, database: { name: 'pages' }, host: cluster.members[at]! };
      return openEditor(place, 'admin', new SeededRandom(at));
    };
    // The last node gets the text from its peer, and hears of the purge only after its reader has left.
    await open(1);
    const reader = await open(2);
    await time.wait(500);
    expect(String(reader.text)).toBe('secret');
    const heal = network.cut((...ends) => ends.includes('n3.test') && !ends.includes('admin'));
    await world.insist('admin', 'POST /pages/_purge', { page: [rev] });
    await time.wait(25_000);
    reader.leave();
    await time.wait(6_000);
    heal();
    await Operator.of(world).untilCalm();
    for (const host of cluster.members) expect((await world.ask('admin', host, 'GET /pages/page')).status).toBe(404);
  };
  return expectToHold({ seed: seeds.threeNodes, steps: [] }, { prelude });
});
