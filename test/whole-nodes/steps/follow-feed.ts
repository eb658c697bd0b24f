/** A worker follows the live feed of a database with the typed client, until the end of the run. It must hear of every winner. */

import { connect, RequestError } from '../../../src/client/client.ts';
import type { Revision } from '../model/documents.ts';
import { namesOf, winnersOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { credentialsOf } from '../world.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = random.pick(world.databases);
    const stop = new AbortController();
    const heard: Revision[] = [];
    let since: string | undefined;
    const follow = async () => {
      const urls = world.cluster.balancers(random);
      const tercet = connect(urls, { credentials: credentialsOf('ben'), fetch: world.fetchOf('ben') });
      const { signal } = stop;
      for await (const change of tercet.database(database.name).changes({ live: true, since, signal })) {
        if (change.document) world.see(database, change.document as Revision);
        heard.push({ _id: change.id, _rev: change.changes[0]!.rev });
        since = change.seq;
      }
    };
    const keepFollowing = async () => {
      // A feed throws when its database is gone, as for a moment in a restore.
      while (!stop.signal.aborted) {
        await follow().catch((error) =>
          error instanceof RequestError ? world.say(`the feed ends: ${error}`) : Promise.reject(error),
        );
        await world.time.wait(1_000);
      }
    };
    keepFollowing().catch(world.fail);
    world.endings.close.push(() => stop.abort());
    world.endings.check.push(() =>
      world.eventually('feeds skip nothing', async () => {
        const names = namesOf(heard);
        const missed = namesOf(await winnersOf(world, database)).filter((name) => !names.includes(name));
        return missed.length === 0 ? undefined : `the live feed of ${database.name} has not told ${missed}`;
      }),
    );
  },
};
