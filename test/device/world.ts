/** Three nodes in the process, and devices in memory whose network a test can take away. */

import { afterAll, afterEach, beforeAll } from 'vitest';
import {
  type DatabaseOptions,
  type Device,
  type DeviceOptions,
  memoryStorage,
  openDevice,
  type Settings,
} from '../../src/sdk/device/device.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { admin, Scene } from '../client/scene.ts';
import { cuttable } from './news-relay.ts';

export interface Note {
  readonly title?: string;
  readonly text?: string;
  readonly n?: number;
}

export const password = 'a long password';

export class DeviceWorld {
  cluster!: TestCluster;
  scene!: Scene;
  readonly #devices: Device[] = [];

  constructor(nodes = 3) {
    beforeAll(async () => {
      this.cluster = await openTestCluster({
        nodes,
        admins: { [admin.name]: admin.password },
        corsOrigins: ['loopback'],
      });
      // Ann asks the first node, and tests count on it that she finds there what they wrote. A client of all nodes would stay
      // at another one after a single refusal.
      this.scene = new Scene(this.cluster.urls.slice(0, 1));
      for (const name of ['ann', 'ben'])
        await this.scene.post('/_users', {
          _id: `org.couchdb.user:${name}`,
          type: 'user',
          roles: [],
          name,
          password,
        });
    });
    afterEach(() => Promise.all(this.#devices.splice(0).map((device) => device.close())));
    afterAll(() => this.cluster?.close());
  }

  /** A database of Ann and Ben. */
  async database(settings: Settings = { strategy: 'multi-leader', resolver: 'merge' }) {
    const { name } = await this.scene.database(settings);
    const remote = this.scene.tercet.database<Note>(name);
    await remote.setAccess({ members: { names: ['ann', 'ben'] } });
    return { name, remote };
  }

  /** Ben asks the nodes in the opposite order. Without a user, nobody is signed in. */
  phone(user: string | undefined, name: string, options: DatabaseOptions<Note> & DeviceOptions = {}) {
    const { attachments, schema, selector, ...ofDevice } = options;
    const line = { cutFrom: [] as readonly string[] };
    const urls = user === 'ben' ? this.cluster.urls.toReversed() : this.cluster.urls;
    const device = openDevice(urls, {
      storage: memoryStorage(),
      ...(user && { credentials: { name: user, password } }),
      fetch: cuttable((url) => line.cutFrom.some((each) => url.startsWith(each))),
      ...ofDevice,
    });
    this.#devices.push(device);
    const offline = async (work: () => Promise<unknown>) => {
      line.cutFrom = urls;
      await work();
      line.cutFrom = [];
    };
    return { device, line, offline, notes: device.database<Note>(name, ofDatabase(options)) };
  }

  /** A database with the document `a`, and two phones that have it. */
  async pair(first: Note, settings?: Settings) {
    const { name, remote } = await this.database(settings);
    const [ann, ben] = [this.phone('ann', name), this.phone('ben', name)];
    await ann.notes.synced();
    await ann.notes.put({ _id: 'a', ...first });
    for await (const found of ben.notes.live({})) if (found.length > 0) break;
    await ann.notes.sent();
    return { name, remote, ann, ben };
  }
}

/** Tests give the options of a device and of its database as one object. */
export function ofDatabase({
  credentials,
  fetch,
  headers,
  ...rest
}: DatabaseOptions<Note> & DeviceOptions): DatabaseOptions<Note> {
  return rest;
}

export function patch(fields: Note): (now: Note | undefined) => Note {
  return (now) => ({ ...now, ...fields });
}
