/** Devices that take turns to edit a large document, and live feeds that watch it. Tests of proxies and of releases use them. */

import { expect, onTestFinished } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { Traffic } from '../network/traffic.ts';

export interface Member {
  readonly url: string;
  /** Default: those of the present sources. */
  readonly libraries?: { readonly connect: typeof connect; readonly openDevice: typeof openDevice };
  readonly credentials?: { readonly name: string; readonly password: string };
}

interface Page {
  readonly turn: number;
  readonly prose: string;
}

const prose = 'Tea 🍵, "차" and a line\n'.repeat(200);
const soon = { timeout: 20_000, interval: 10 };

function join(database: string, { libraries = { connect, openDevice }, url, ...login }: Member) {
  const traffic = { device: new Traffic(fetch), feed: new Traffic(fetch) };
  const device = libraries.openDevice(url, { ...login, fetch: traffic.device.fetch, storage: memoryStorage() });
  const replica = device.database<Page>(database);
  const stop = new AbortController();
  const client = libraries.connect(url, { ...login, fetch: traffic.feed.fetch }).database<Page>(database);
  let heard: { readonly _rev: string } | undefined;
  const following = (async () => {
    for await (const { document } of client.changes({ live: true, signal: stop.signal })) {
      if (document?._id === 'page') heard = document;
      traffic.feed.shows(heard?._rev);
    }
  })();
  onTestFinished(async () => {
    stop.abort();
    await Promise.all([following, device.close()]);
  });
  const untilShown = async (page: Page & { readonly _rev: string }) => {
    await expect.poll(() => replica.get('page'), { ...soon, message: `a device at ${url}` }).toMatchObject(page);
    traffic.device.shows(page._rev);
    await expect.poll(() => heard, { ...soon, message: `a feed at ${url}` }).toMatchObject(page);
  };
  return { replica, traffic, untilShown };
}

/** Each member has a device and a live feed, until the end of the test. */
export async function openEditingGroup(database: string, members: readonly Member[]) {
  const joined = members.map((member) => join(database, member));
  await expect.poll(() => joined.every(({ traffic }) => traffic.device.isWaiting), soon).toBe(true);
  let turn = 0;
  /** Each device edits once. Everybody must show an edit before the next one is made. */
  const takeTurns = async () => {
    for (const { replica } of joined) {
      const page = { turn: ++turn, prose: `${prose}${turn}${prose}` };
      const { rev } = await replica.put({ ...(await replica.get('page')), _id: 'page', ...page });
      for (const { untilShown } of joined) await untilShown({ ...page, _rev: rev });
      expect(replica.sync.refused).toEqual([]);
    }
  };
  return { takeTurns, traffic: joined.map(({ traffic }) => traffic) };
}

/** Whether a member's device and feed have taken edits from batches, and a node has taken a delta from the device. */
export function hasUsedBatches({ device, feed }: { readonly device: Traffic; readonly feed: Traffic }): boolean {
  return device.applied.size > 0 && device.pushedDeltas > 0 && feed.applied.size > 0;
}
