/** For steps that judge a database of their own, because the model's rules or excuses would hide what they look for. */

import type { SeededRandom } from '../../simulation/random.ts';
import {
  type AppVersion,
  type DatabaseOptions,
  type DeviceDatabase,
  type DeviceStorage,
  openDevice,
} from '../../src/sdk/device/device.ts';
import { Operator } from './operator.ts';
import { credentialsOf, type World } from './world.ts';

const noNetwork = () => Promise.reject(new TypeError('fetch failed'));

/** Runs a story while no member changes and no disk is lost. Other faults go on. */
export async function withOwnDatabase(world: World, name: string, story: () => Promise<void>): Promise<void> {
  const operator = Operator.of(world);
  await operator.change(story);
  world.endings.send.push(() => operator.deleteNodeLocalCopies([name]));
}

interface VisitOptions extends DatabaseOptions<object> {
  readonly send?: typeof fetch;
  readonly app?: AppVersion;
}

/** @returns a function that opens a device for some work, and closes it when all nodes have the result */
export function deviceVisitsTo(
  world: World,
  random: SeededRandom,
  name: string,
  { app, send = world.fetchOf('admin'), ...ofDatabase }: VisitOptions = {},
) {
  return async (
    storage: DeviceStorage,
    work?: (database: DeviceDatabase<object>) => Promise<unknown>,
    isOnline = true,
  ) => {
    const options = { app, credentials: credentialsOf('admin'), fetch: isOnline ? send : noNetwork, storage };
    const device = openDevice(world.cluster.balancers(random), options);
    world.endings.close.push(() => device.close());
    const database = device.database<object>(name, ofDatabase);
    const complaint = async () =>
      isOnline && database.sync.state !== 'synced' ? `${name}: ${JSON.stringify(database.sync)}` : undefined;
    await world.eventually('synced clients agree', complaint);
    await work?.(database);
    await world.eventually('synced clients agree', complaint);
    await device.close();
    if (isOnline) await Operator.of(world).untilCalm();
  };
}
