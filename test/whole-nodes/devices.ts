/** The devices of a run, one for each person and database. They sync in the background, and must agree with the nodes in the end. */

import sqlite from 'node-sqlite3-wasm';
import type { SeededRandom } from '../../simulation/random.ts';
import { memoryStorage, openDevice, sqliteStorage } from '../../src/sdk/device/device.ts';
import { type Buffering, bufferingProxy } from '../network/buffering-proxy.ts';
import { Traffic } from '../network/traffic.ts';
import { BrokenPromise } from './model/broken-promise.ts';
import { cardId } from './model/card.ts';
import { mayContain, type Revision, type Write } from './model/documents.ts';
import { difference } from './replicas.ts';
import { credentialsOf, type Database, type Person, type World } from './world.ts';

/** A selector, and the same condition as a function. */
interface Part {
  readonly selector: Record<string, object>;
  readonly has: (revision: Revision) => boolean;
}

/** @param buffering of a proxy between the device and the nodes */
export function deviceOf(
  world: World,
  random: SeededRandom,
  person: Person,
  database: Database,
  part?: Part,
  buffering?: Buffering,
) {
  const who = `device of ${person} for ${part ? 'a part of ' : ''}${database.name}${buffering ? ' behind a proxy' : ''}`;
  return { who, ...world.keep(who, () => openReplica(world, random, person, database, part, buffering)) };
}

function openReplica(
  world: World,
  random: SeededRandom,
  person: Person,
  database: Database,
  part?: Part,
  buffering?: Buffering,
) {
  let slowestPushMs = 0;
  const timedFetch: typeof fetch = (url, init) => {
    const sentAtMs = world.time.monotonic();
    return world
      .fetchOf(person)(url, init)
      .finally(() => {
        if (String(url).includes('/_bulk_docs'))
          slowestPushMs = Math.max(slowestPushMs, world.time.monotonic() - sentAtMs);
      });
  };
  const traffic = new Traffic(buffering ? bufferingProxy(timedFetch, buffering) : timedFetch);
  world.traffic.push(traffic);
  // A fork takes no number from the step, so the choice changes nothing else in the run of a seed.
  const file = random.fork(`storage of ${person}`).chance(0.3) ? new sqlite.Database() : undefined;
  const storage = file ? sqliteStorage(file) : memoryStorage();
  const options = { credentials: credentialsOf(person), fetch: traffic.fetch, storage, strictJson: true };
  const addresses = world.cluster.balancers(random);
  const device = openDevice(addresses, options);
  const replica = device.database(database.name, part && { selector: part.selector });
  const openedAtMs = world.time.monotonic();
  const writes: Write[] = [];
  const beforeFirstSync: Write[] = [];
  const client = `the device of ${person}`;
  const untilSynced = () =>
    world.eventually('synced clients agree', async () => {
      const { reason, state, unsent } = replica.sync;
      if (state !== 'synced' || unsent > 0) return `${client} is ${state}, with ${unsent} unsent: ${reason}`;
      return undefined;
    });
  world.endings.close.push(() => device.close().then(() => file?.close()));
  // A guest may have lost her right.
  if (person !== 'cleo') {
    world.endings.send.push(async () => {
      await untilSynced();
      for (const write of writes) {
        // The card's edits from before the device has heard of the rules become one, with the time of the last (modelling.md).
        const isJoined = write.id === cardId && beforeFirstSync.includes(write);
        const { beganAtMs } = isJoined ? beforeFirstSync.findLast(({ id }) => id === cardId)! : write;
        // The edits of a slow request count as later (conflicts.md).
        write.madeByMs = beganAtMs + slowestPushMs;
      }
    });
    world.endings.check.push(() =>
      world.eventually('synced clients agree', async () => {
        await untilSynced();
        const all: Revision[] = [];
        for await (const revision of replica.all()) all.push(revision as Revision);
        return difference(world, database, client, all, part?.has);
      }),
    );
  }
  /** Tells the model of a write on the revision that the device shows. */
  const begin = (kind: Write['kind'], read: Revision) => {
    const write = database.documents.begin(
      kind,
      read,
      replica.sync.state === 'synced' ? world.contact.shownUntilMs : 0,
    );
    write.isOfDevice = true;
    return write;
  };
  /** The write counts as acknowledged once the device has sent all its edits. */
  const expectSynced = (write: Write) => {
    if (person === 'cleo') return;
    writes.push(write);
    if (!replica.sync.isFilled) beforeFirstSync.push(write);
    const refusedEarlier = replica.sync.refused.map(({ rev }) => rev);
    const endIfSent = () => {
      if (replica.sync.unsent > 0) return;
      unsubscribe();
      const refused = replica.sync.refused.filter(({ rev }) => write.kind === 'edit' || !refusedEarlier.includes(rev));
      if (refused.some(({ document }) => mayContain(document as Revision, write)))
        write.excuse = 'the device shows the edit as refused';
      database.documents.end(write, 'acknowledged');
    };
    const unsubscribe = replica.subscribe(endIfSent);
    endIfSent();
  };
  /** A read that takes a document for missing has heard from a node, has found none, or has waited in vain. */
  const getOrWait = async (id: string) => {
    const read = await replica.get(id);
    const { isLoading, node } = replica.sync;
    if (!read && isLoading && !node && world.time.monotonic() - openedAtMs < 4_900)
      throw new BrokenPromise('synced clients agree', `${client} lacks ${id}, and has not waited for its first sync`);
    return read;
  };
  const openTab = ({ syncs }: { readonly syncs: boolean }) => {
    const send = syncs ? timedFetch : () => Promise.reject(new TypeError('fetch failed'));
    const tab = openDevice(addresses, { ...options, fetch: send });
    world.endings.close.unshift(() => tab.close());
    return tab;
  };
  return { replica, begin, expectSynced, getOrWait, openTab, traffic };
}
