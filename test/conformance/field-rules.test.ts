/** The laws of `fields` on whole nodes: under every strategy, and in a region of several nodes. */

import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { describe, expect, test } from 'vitest';
import { revisionDigestOf } from '../../src/core/document/graph/revision.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { connectReplicas } from '../../src/sdk/client/quorums/replicas.ts';
import { applyDocumentEdit } from '../../src/storage/database/writing/apply-writes.ts';
import { isLong, sizeOfRun } from '../runner/cases.ts';
import { documentEdit, writtenRevisionOf } from '../support/memory-database.ts';
import type { Host } from '../whole-nodes/machines/host.ts';
import { credentialsOf } from '../whole-nodes/world.ts';
import { type Fields, ThreeNodes } from './field-rules-world.ts';

PouchDB.plugin(memoryAdapter);

const [writers, increments] = isLong ? [1_000, 3_000] : [20, 10];
const timeout = sizeOfRun(60_000, 600_000);
const fields = { votes: 'counter', 'poll.*': 'counter', labels: 'set', title: 'conflict', '*': 'latest' };
const lone = [undefined, undefined, undefined];

describe.each([
  // A deposed leader has acknowledged a write only with `async`.
  { layout: 'single-leader', regions: lone, replication: { strategy: 'single-leader', ack: 'async' } },
  { layout: 'multi-leader', regions: lone, replication: { strategy: 'multi-leader' } },
  { layout: 'regions', regions: ['east', 'west', 'west'], replication: { strategy: 'multi-leader' } },
  { layout: 'leaderless', regions: lone, replication: { strategy: 'leaderless', r: 1, w: 1 } },
])('$layout', ({ layout, regions, replication }) => {
  const nodes = new ThreeNodes(regions);
  const { hosts, world } = nodes;
  const [alone, other, third] = hosts;
  const isSingleLeader = layout === 'single-leader';
  const law = (name: string, work: () => Promise<void>) => test(name, () => nodes.run(work), timeout);
  /** A long run tries the law in the other layouts too. */
  const lawIn = (...usual: readonly string[]) => (isLong || usual.includes(layout) ? law : () => {});
  const create = (card: object, settings: object = { fields }) => nodes.create({ ...replication, ...settings }, card);
  const cardsAt = (host: Host, name: string) => connect(host.url, nodes.clientOptions).database<Fields>(name);
  const vote = (card: Fields) => ({ ...card, votes: card.votes + 1 });

  /** Writes one edit of the present card on each side of a partition, in this order. */
  async function meet(name: string, first: object, second: object, idempotencyKey?: string) {
    const card = await nodes.ok(alone, `GET /${name}/card`);
    const heal = await nodes.partition();
    const put = async (host: Host, change: object) => {
      if (idempotencyKey !== undefined) return cardsAt(host, name).put({ ...card, ...change }, { idempotencyKey });
      // The other side of a single-leader database needs a new leader first.
      if (isSingleLeader && host !== alone) await world.time.wait(5_000);
      return nodes.ok(host, `PUT /${name}/card`, { ...card, ...change });
    };
    const revisions = [(await put(alone, first)).rev];
    await world.time.wait(1_000);
    revisions.push((await put(other, second)).rev);
    return { heal, revisions };
  }

  // This comes first, while the third node has not joined its region. Its own replica then moves in through the leader.
  if (layout === 'regions')
    law('a node that enters a region brings the tallies of its votes', async () => {
      const name = await create({ votes: 10 });
      const heal = world.network.cut((...ends) => ends.includes('n3.test'));
      expect(nodes.replicaAt(third, name).isLogged).toBe(false);
      for (const host of [alone, third, third]) await cardsAt(host, name).update('card', vote);
      heal();
      await world.time.wait(10_000);
      expect(nodes.replicaAt(third, name).isLogged).toBe(true);
      await nodes.untilCard(name, { votes: 13 });
    });

  for (const later of ['edit', 'deletion'])
    law(`under \`_deleted: latest\`, the later ${later} wins on all nodes after a partition`, async () => {
      const name = await create({ votes: 3 }, { fields: { ...fields, _deleted: 'latest' } });
      const [edit, deletion] = [{ votes: 4 }, { _deleted: true }];
      const [first, second] = later === 'edit' ? [deletion, edit] : [edit, deletion];
      (await meet(name, first, second)).heal();
      await world.time.wait(10_000);
      await nodes.untilAll((host) => nodes.sidesAt(host, name), later === 'edit' ? [edit] : []);
    });

  law('equal increments count twice, sets join, and the later value stays, also in nested fields', async () => {
    const name = await create({ votes: 10, poll: { yes: 0 }, labels: ['old', 'kept'], due: 'never' });
    const first = { votes: 11, poll: { yes: 1 }, labels: ['kept', 'red'], due: 'monday' };
    const second = { votes: 11, poll: { yes: 1, no: 1 }, labels: ['old', 'kept', 'red'], due: 'friday' };
    (await meet(name, first, second)).heal();
    const merged = { votes: 12, poll: { yes: 2, no: 1 }, labels: ['kept', 'red'], due: 'friday' };
    await nodes.untilCard(name, merged);
    (await meet(name, { votes: 13 }, { votes: 13 })).heal();
    await nodes.untilCard(name, { ...merged, votes: 14 });
  });

  law('a request that two nodes take counts once, also when both sides go on from it', async () => {
    const name = await create({ votes: 9 });
    // The first node now has an entry that it could continue, and the other one has none.
    await nodes.ok(alone, `PUT /${name}/card`, vote(await nodes.ok(alone, `GET /${name}/card`)));
    await nodes.untilCard(name, { votes: 10 });
    const { heal, revisions } = await meet(name, { votes: 11 }, { votes: 11 }, 'one vote');
    expect(revisions[1]).toBe(revisions[0]);
    const sides = isSingleLeader ? [other] : [alone, other];
    for (const host of sides) await cardsAt(host, name).update('card', vote);
    heal();
    await nodes.untilCard(name, { votes: 11 + sides.length });
  });

  lawIn('single-leader')('a request is recognised when the rules came after its first attempt', async () => {
    const name = await create({ votes: 10 }, {});
    const card = await nodes.ok(alone, `GET /${name}/card`);
    const put = () => cardsAt(alone, name).put(vote(card), { idempotencyKey: 'one vote' });
    const first = await put();
    await nodes.ok(alone, `PUT /${name}/_replication`, { fields });
    await nodes.untilRules(name, fields);
    expect(await put()).toEqual(first);
  });

  lawIn('single-leader', 'leaderless')(
    'different edits of PouchDB count, and equal ones are one revision',
    async () => {
      const name = await create({ votes: 10, labels: [] });
      const { name: username, password } = credentialsOf('admin');
      const fetch = async (url: string, { body, headers, method }: RequestInit) => {
        const answer = await world.cluster.fetch(url, {
          body,
          headers: [...(headers as Headers)],
          method,
        } as RequestInit);
        return Object.assign(answer, { buffer: async () => Buffer.from(await answer.arrayBuffer()) });
      };
      const phones = hosts.map(({ name: node, url }) => ({
        local: new PouchDB(`fields-${layout}-${node}`, { adapter: 'memory' }),
        remote: new PouchDB(`${url}/${name}`, { fetch, auth: { username, password }, skip_setup: true }),
      }));
      for (const [at, { local, remote }] of phones.entries()) {
        await local.replicate.from(remote);
        await local.put({
          ...(await local.get('card')),
          ...(at === 0 ? { votes: 15, labels: ['red'] } : { votes: 11 }),
        });
      }
      await cardsAt(alone, name).update('card', vote);
      await Promise.all(phones.map(({ local, remote }) => local.replicate.to(remote)));
      await nodes.untilCard(name, { votes: 17, labels: ['red'] });
      await Promise.all(phones.map(({ local }) => local.destroy()));
    },
  );

  lawIn('single-leader', 'leaderless')(
    'rules that come later resolve a stored conflict, and so do other rules',
    async () => {
      const name = await create({ votes: 10, stars: 0 }, {});
      const { _rev } = await nodes.ok(alone, `GET /${name}/card`);
      const docs = [1, 2].map((by) => ({
        _id: 'card',
        _revisions: { start: 2, ids: [`${by}`.repeat(32), revisionDigestOf(_rev)] },
        votes: 10 + by,
        stars: by,
      }));
      await nodes.ok(alone, `POST /${name}/_bulk_docs`, { docs, new_edits: false });
      const votesAt = (host: Host) => nodes.sidesAt(host, name).map(({ votes }) => votes);
      await nodes.untilAll(votesAt, [12, 11]);
      await nodes.ok(alone, `PUT /${name}/_replication`, { fields: { title: 'latest' } });
      await nodes.untilRules(name, { title: 'latest' });
      await world.time.wait(1_000);
      await nodes.ok(alone, `PUT /${name}/_replication`, { fields: { votes: 'counter', stars: 'counter' } });
      await nodes.untilCard(name, { votes: 13, stars: 3 });
    },
  );

  lawIn('regions')('increments count through a compaction and a restart', async () => {
    const name = await create({ votes: 10 });
    await cardsAt(other, name).update('card', vote);
    await nodes.untilCard(name, { votes: 11 });
    const { heal } = await meet(name, { votes: 12 }, { votes: 12 });
    await cardsAt(other, name).update('card', vote);
    for (const host of hosts) await nodes.replicaAt(host, name).compactor.request();
    for (const host of [alone, other]) {
      await host.stop();
      await world.cluster.start(host);
    }
    heal();
    await nodes.untilReady();
    await nodes.untilCard(name, { votes: 14 });
  });

  lawIn('single-leader', 'multi-leader')(
    `${writers} devices that each add one to the same revision all count`,
    async () => {
      const name = await create({ votes: 0 });
      const { _rev } = await nodes.ok(alone, `GET /${name}/card`);
      const replica = nodes.replicaAt(alone, name);
      const pushes = Array.from({ length: writers }, (_, at) =>
        replica.preview((batch) => {
          const edit = { ...documentEdit('card', { votes: 1 }, _rev), idempotencyKey: `device-${at}` };
          const rev = writtenRevisionOf(applyDocumentEdit(batch, edit, replica.applySettings()));
          const docs = [{ _id: 'card', _revisions: { start: 2, ids: [rev, _rev].map(revisionDigestOf) }, votes: 1 }];
          const marks = { [`${rev} card`]: batch.fieldVersionsOf('card', rev) };
          return { docs, new_edits: false, device: { user: 'root', marks } };
        }),
      );
      const pushAll = async (host: Host) => {
        for (let push = pushes.pop(); push !== undefined; push = pushes.pop()) {
          expect(await nodes.ok(host, `POST /${name}/_bulk_docs`, push)).toEqual([]);
          if (isSingleLeader) expect(nodes.sidesAt(host, name)).toHaveLength(1);
        }
      };
      await Promise.all(hosts.map(pushAll));
      await nodes.untilCard(name, { votes: writers });
      await cardsAt(third, name).update('card', vote);
      await nodes.untilCard(name, { votes: writers + 1 });
    },
  );

  if (isSingleLeader) return;

  lawIn('regions')(`${increments} increments of a client on each side of a partition take one entry each`, async () => {
    const name = await create({ votes: 0 });
    const heal = await nodes.partition();
    const count = async (host: Host) => {
      const cards = cardsAt(host, name);
      let card = await cards.get('card');
      for (let left = increments; left > 0; left--) card = { ...vote(card), _rev: (await cards.put(vote(card))).rev };
    };
    // One of the two nodes of a region forwards its edits.
    const { region } = await nodes.ok(other, 'GET /_cluster');
    await Promise.all([alone, region?.leader === other.name ? third : other].map(count));
    heal();
    await nodes.untilCard(name, { votes: 2 * increments });
    const { marks = '' } = nodes.replicaAt(alone, name).readSynced('card').versions[0]!;
    expect(Object.keys(JSON.parse(marks).members.votes.tally.runs).length).toBeLessThanOrEqual(3);
    expect(marks.length).toBeLessThan(2_000);
  });

  if (layout === 'multi-leader')
    law('a counter merges beside a shared text', async () => {
      const name = await create({ votes: 10, text: 'milk' }, { resolver: 'text', fields });
      (await meet(name, { votes: 11, text: 'Buy milk' }, { votes: 11, text: 'milk today' })).heal();
      await nodes.untilCard(name, { votes: 12, text: 'Buy milk today' });
    });

  if (layout === 'leaderless')
    law(
      'the edit of a client that coordinates counts once, and its tally reaches a replica that missed it',
      async () => {
        const name = await create({ votes: 10 }, { fields, anti_entropy: false });
        const replicasOf = (some: readonly Host[]) =>
          connectReplicas(
            Object.fromEntries(some.map(({ name, url }) => [name, url])),
            nodes.clientOptions,
          ).database<Fields>(name, { r: some.length, w: some.length });
        const voteAt = async (some: readonly Host[]) => {
          const cards = replicasOf(some);
          await cards.put(vote((await cards.get('card')).document));
          await cards.settled();
        };
        await voteAt(hosts);
        await nodes.untilCard(name, { votes: 11 });
        await voteAt([alone]);
        await voteAt([other, third]);
        const cards = replicasOf(hosts);
        await cards.get('card');
        await cards.settled();
        await nodes.untilCard(name, { votes: 13 });
        const card = await nodes.ok(alone, `GET /${name}/card`);
        const { status } = await world.ask('admin', alone, `PUT /${name}/card?coordinator=client`, vote(card));
        expect(status).toBe(400);
      },
    );
});
