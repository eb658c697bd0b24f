/** The programs that keep one database open until the end of a run, and so get its changes in batches. */

import type { SeededRandom } from '../../simulation/random.ts';
import { connect, RequestError } from '../../src/sdk/client/client.ts';
import { bufferingProxy, bufferings } from '../network/buffering-proxy.ts';
import { Traffic } from '../network/traffic.ts';
import { deviceOf } from './devices.ts';
import type { Revision } from './model/documents.ts';
import { difference, namesOf, winnersOf } from './replicas.ts';
import { credentialsOf, type Database, type Person, type World } from './world.ts';

type Calls = ReturnType<ReturnType<typeof connect>['database']>;

/** Edits take documents into this part of a database, and out of it. */
const part = { selector: { n: { $gte: 5 } }, has: ({ n }: Revision) => Number(n) >= 5 };

export function roomOf(world: World, random: SeededRandom, database: Database) {
  return world.keep(`room of ${database.name}`, () => {
    const anna = deviceOf(world, random, 'anna', database);
    const ben = deviceOf(world, random, 'ben', database);
    const selecting = deviceOf(world, random, 'ben', database, part);
    followQuery(world, random, database, world.fetchOf('ben'));
    return { devices: [anna, ben, selecting] as const, feed: followFeed(world, random, database) };
  });
}

/** Ben watches from behind a proxy that holds answers back, so his device and his live query come to wait by long polls. */
export function watchBehindProxy(world: World, random: SeededRandom, database: Database): void {
  world.keep(`proxy before ${database.name}`, () => {
    const buffering = random.pick(bufferings);
    world.say(`ben watches ${database.name} behind a proxy that buffers ${buffering}`);
    deviceOf(world, random, 'ben', database, undefined, buffering);
    followQuery(world, random, database, bufferingProxy(world.fetchOf('ben'), buffering));
  });
}

/** Ben follows the live feed with the typed client. It must tell of every winner. */
export function followFeed(world: World, random: SeededRandom, database: Database): Traffic {
  const traffic = new Traffic(world.fetchOf('ben'));
  world.traffic.push(traffic);
  const heard: Revision[] = [];
  let since: string | undefined;
  keepFollowing(world, random, database, traffic.fetch, async (calls, signal) => {
    for await (const change of calls.changes({ live: true, since, signal })) {
      if (change.document) world.see(database, change.document as Revision);
      heard.push({ _id: change.id, _rev: change.changes[0]!.rev });
      traffic.shows(change.changes[0]!.rev);
      since = change.seq;
    }
  });
  world.endings.check.push(() =>
    world.eventually('feeds skip nothing', async () => {
      const names = namesOf(heard);
      const missed = namesOf(await winnersOf(world, database)).filter((name) => !names.includes(name));
      return missed.length === 0 ? undefined : `the live feed of ${database.name} has not told ${missed}`;
    }),
  );
  return traffic;
}

function followQuery(world: World, random: SeededRandom, database: Database, send: typeof fetch): void {
  let shown: readonly Revision[] = [];
  keepFollowing(world, random, database, send, async (calls, signal) => {
    for await (const documents of calls.live({ selector: part.selector }, { signal })) shown = documents as Revision[];
  });
  world.endings.check.push(() =>
    world.eventually('synced clients agree', () => difference(world, database, 'a live query', shown, part.has)),
  );
}

function keepFollowing(
  world: World,
  random: SeededRandom,
  { name }: Database,
  send: typeof fetch,
  follow: (calls: Calls, signal: AbortSignal) => Promise<void>,
): void {
  const stop = new AbortController();
  const loop = async () => {
    // A feed throws when its database is gone, as for a moment in a restore.
    while (!stop.signal.aborted) {
      const tercet = connect(world.cluster.balancers(random), { credentials: credentialsOf('ben'), fetch: send });
      await follow(tercet.database(name), stop.signal).catch((error) =>
        error instanceof RequestError ? world.say(`the feed ends: ${error}`) : Promise.reject(error),
      );
      await world.time.wait(1_000);
    }
  };
  loop().catch(world.fail);
  world.endings.close.push(() => stop.abort());
}

/**
 * Waits at one node for the batches of both formats. Unlike a library, this program stays whatever it hears.
 * @returns a function that ends the wait
 */
export async function listenAt(
  world: World,
  url: string,
  { name: database }: Database,
  person: Person,
  onBatch = () => {},
): Promise<() => void> {
  const stop = new AbortController();
  const { name, password } = credentialsOf(person);
  const subscriptions = [
    { database, format: 'sync' },
    { database, format: 'changes', include_docs: true },
  ];
  const answer = await world
    .fetchOf(person)(`${url}/_news?heartbeat=20000`, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa(`${name}:${password}`)}`, 'content-type': 'application/json' },
      // Everybody may read `_shared`, so the node keeps the connection open.
      body: JSON.stringify({ databases: [database, '_shared'], subscriptions: JSON.stringify(subscriptions) }),
      signal: stop.signal,
    })
    .catch((error) => world.say(`${person} cannot listen at ${url}: ${error}`));
  const write = (chunk: Uint8Array) => void (Buffer.from(chunk).includes('"doc":') && onBatch());
  void answer?.body
    ?.pipeTo(new WritableStream({ write }))
    .catch((error) => stop.signal.aborted || world.say(`the connection of ${person} ends: ${error}`));
  return () => stop.abort();
}
