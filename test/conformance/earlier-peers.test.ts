/** A node copies over HTTP from a peer that knows no streams. The peer is a real node, whose refusal the test supplies. */

import { expect, onTestFinished, test } from 'vitest';
import { bodyValue, openTestDatabases } from '../../src/database/test-database.ts';
import { CopiedDatabases } from '../../src/multi-leader/copied-databases.ts';
import { PeerLinks } from '../../src/multi-leader/links/peer-links.ts';
import { createReplications } from '../../src/multi-leader/replications.ts';
import { StreamSource } from '../../src/multi-leader/stream/source.ts';
import { Inbox } from '../../src/peers/inbox.ts';
import { joined } from '../../src/peers/peer-frames.ts';
import { PeerRequestError } from '../../src/peers/peer-link.ts';
import { digest128 } from '../../src/runtime/digest.ts';
import { systemClock } from '../../src/runtime/system-clock.ts';
import { systemRandom } from '../../src/runtime/system-random.ts';
import { noFunctions } from '../../src/services/test-functions.ts';
import { eventually, ok, openWorld } from './replication-world.ts';

test('links over HTTP copy by identity, and give way to a stream when the peer is upgraded', async () => {
  const world = openWorld();
  const peer = await world.openNode('n1');
  const databases = await openTestDatabases();
  const inbox = new Inbox('n1');
  const complaints: unknown[] = [];
  const complain = (about: unknown) => void complaints.push(about);
  const ports = { clock: systemClock, random: systemRandom, onDefect: complain, onRefused: complain };
  const replications = createReplications({
    ...ports,
    databases,
    functions: noFunctions,
    nodeName: 'n2',
    clusterUuid: 'uuid',
    peerHeaders: () => ({}),
    digest: digest128,
  });
  const links = new PeerLinks({
    ...ports,
    self: 'n2',
    others: () => new Map(),
    copied: new CopiedDatabases(databases),
    scheduler: replications.scheduler,
    transport: {
      linkState: () => ({ kind: 'up', sinceMs: 0 }),
      request: async (_peer, kind, bytes) => {
        try {
          return await inbox.onRequest('n2', kind, joined(bytes));
        } catch (error) {
          throw new PeerRequestError('refused', 'not_delivered', String(error));
        }
      },
    },
  });
  onTestFinished(async () => {
    links.close();
    await replications.close();
    await world.close();
  });
  const createThere = async (id: string) => {
    await ok(peer.url, 'PUT', '/notes?strategy=multi-leader');
    await ok(peer.url, 'PUT', `/notes/${id}`, {});
  };
  const createHere = () =>
    databases.create('notes', {
      incarnation: systemRandom.hex(8),
      replication: peer.databases.replication('notes'),
    });
  const has = (id: string) => bodyValue(databases.get('notes'), id) !== undefined;

  await createThere('former');
  await createHere();
  links.follow({ peers: [{ name: 'n1', url: peer.url }], into: undefined });
  await eventually(async () => has('former'), 'a document arrives over HTTP');

  await ok(peer.url, 'DELETE', '/notes');
  await createThere('later');
  const isRefused = () => links.pulledFrom('n1')[0]?.error?.includes('with the same name') === true;
  await eventually(async () => isRefused() || has('later'), 'the link meets the later database');
  expect(has('later')).toBe(false);
  await databases.drop('notes', []);
  await createHere();
  await eventually(async () => has('later'), 'the later database is copied into its own replica');

  const source = new StreamSource({
    ...ports,
    inbox,
    copied: new CopiedDatabases(peer.databases),
    isCurrent: () => true,
  });
  onTestFinished(() => source.close());
  await eventually(async () => replications.jobs().length === 0, 'the replication has ended');
  await ok(peer.url, 'PUT', '/notes/streamed', {});
  await eventually(async () => has('streamed'), 'a document arrives in the stream');
  expect(complaints).toEqual([]);
});
