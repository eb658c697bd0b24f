/** One node in memory, and devices in memory whose requests a test can watch and disturb. */

import { onTestFinished } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { type DatabaseOptions, type DeviceOptions, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { relayNews } from './news-relay.ts';
import { type Note, ofDatabase } from './world.ts';

type Fetch = (url: string, init: RequestInit) => Promise<Response>;

export class LoneNode {
  node!: TercetNode;
  readonly fetch: typeof fetch = (url, init) => this.node.fetch(url, init);
  readonly client = connect('http://localhost', { fetch: this.fetch });

  /** Opens a node for one test, with the database `notes`. It listens, for commands that need an address. */
  static async withNotes(settings: Parameters<LoneNode['client']['createDatabase']>[1]): Promise<LoneNode> {
    const world = new LoneNode();
    world.node = await openNode({ memory: true, listen: '127.0.0.1:0', logLevel: 'error' });
    onTestFinished(() => world.node.close());
    await world.client.createDatabase('notes', settings);
    return world;
  }

  /** The live leaves of a document in `notes`, after all merges. */
  async sidesOf<Body>(id: string): Promise<Body[]> {
    await this.node.databases.get('notes').conflictsSettled();
    const answer = await this.fetch(`/notes/${id}?open_revs=all`, { headers: { accept: 'application/json' } });
    const leaves = (await answer.json()) as { ok: Body & { _deleted?: true } }[];
    return leaves.flatMap(({ ok }) => (ok._deleted ? [] : [ok]));
  }

  /** Gives a database a validation function with this body, in place of the one before. */
  async validateBy(body: string, database = 'notes'): Promise<void> {
    const rules = { validate_doc_update: `function () {${body}}` };
    await this.client.database<typeof rules>(database).update('_design/rules', () => rules);
  }

  /** `line.fetch` stands between the device and the node. Each chunk on the waiting connection waits for `line.news`. */
  phone(name: string, options: DatabaseOptions<Note> & DeviceOptions = {}) {
    const line: { fetch: Fetch; news?: () => unknown } = { fetch: this.fetch };
    const { attachments, schema, selector, storage = memoryStorage(), ...ofDevice } = options;
    const device = openDevice('http://localhost', {
      ...ofDevice,
      storage,
      fetch: async (url, init = {}) => relayNews(url, await line.fetch(String(url), init), () => line.news?.()),
    });
    onTestFinished(() => device.close());
    const offline = async (work: () => Promise<unknown>) => {
      const before = { news: () => {}, ...line };
      line.fetch = line.news = () => Promise.reject(new TypeError('no network'));
      await work();
      Object.assign(line, before);
    };
    /** Holds the traffic up during the work. Unlike `offline`, this does not make the device pause afterwards. */
    const hold = async (work: () => Promise<unknown>) => {
      const working = Promise.resolve().then(work);
      line.news = () => working;
      line.fetch = (url, init) => working.then(() => this.fetch(url, init));
      await working;
    };
    return { device, hold, line, offline, storage, notes: device.database<Note>(name, ofDatabase(options)) };
  }

  async post(path: string, body: object = {}): Promise<unknown> {
    const headers = { 'content-type': 'application/json' };
    const answer = await this.node.fetch(path, { method: 'POST', headers, body: JSON.stringify(body) });
    if (!answer.ok) throw new Error(await answer.text());
    return answer.json();
  }
}

export async function idsIn(notes: { all(): AsyncIterable<{ _id: string }> }): Promise<string[]> {
  return (await collect(notes.all())).map(({ _id }) => _id);
}
