/** Stores the data of a person in all kinds of places, and erases it as docs/operating/security.md says. */

import type { SeededRandom } from '../../simulation/random.ts';
import { indexSpanRowsMax } from '../../src/server/indexes/thread/row-spans.ts';
import type { Host } from './machines/host.ts';
import type { Replication } from './model/documents.ts';
import type { World } from './world.ts';

/** A document that fails leaves its text in the header of the index. */
const map = `function (doc) {
  if (doc.fails) throw doc.secret;
  for (var row = 0; row < doc.rows; row++) emit(row, 0);
  if (doc.secret) emit(doc.secret, 1);
}`;
export const secretsDesign = { views: { secrets: { map, reduce: '_sum' } } };
/** Its rows fill a span of the index, so the next span is stored under the key of a secret. */
export const otherDocument = { rows: indexSpanRowsMax };
const ownLocals = 'include_docs=true&coordinator=client';
const isDone = ({ status }: { readonly status: number }) => [200, 201, 202, 404, 409].includes(status);

export class PersonalData {
  /** Each text names its place. */
  readonly markers: string[] = [];
  readonly name: string;
  readonly #world: World;
  readonly #account: string;
  /** The databases that the person shares with others, and their strategies. */
  readonly #shared: ReadonlyMap<string, Replication>;

  constructor(world: World, random: SeededRandom, shared: readonly Replication[]) {
    this.#world = world;
    this.name = `person${random.hex(4)}`;
    this.#account = `/_users/org.couchdb.user:${this.name}`;
    this.#shared = new Map(shared.map((replication, at) => [`${this.name}-shared${at}`, replication]));
  }

  get privateDatabase(): string {
    return `userdb-${Buffer.from(this.name).toString('hex')}`;
  }

  get databases(): readonly string[] {
    return [this.privateDatabase, ...this.#shared.keys()];
  }

  async createDatabases(ofPrivate: Replication): Promise<void> {
    for (const [name, replication] of [[this.privateDatabase, ofPrivate] as const, ...this.#shared]) {
      await this.#world.insist('admin', `PUT /${name}`, { replication }, 412);
      await this.#put(`/${name}/_design/views`, secretsDesign);
      await this.#put(`/${name}/other`, otherDocument);
    }
  }

  async write(): Promise<void> {
    const { name, privateDatabase } = this;
    await this.#put(this.#account, { name, type: 'user', roles: [], password: 'word', ...this.#content('profile') });
    await this.writePrivate('private');
    await this.#put(`/${privateDatabase}/_local/draft`, { secret: this.#marker('local') });
    for (const database of this.#shared.keys()) {
      for (const id of ['purged', 'replaced', 'deleted'])
        await this.#put(`/${database}/${id}`, this.#content(`${database.slice(name.length + 1)}-${id}`));
      await this.#put(`/${database}/purged-failing`, { fails: true, secret: this.#marker('failing') });
      await this.#put(`/${database}/page`, { text: this.#marker('page') });
      for (const id of ['purged-tombstone', 'tombstone'])
        await this.#put(`/${database}/${id}`, { _deleted: true, secret: this.#marker(id) });
    }
  }

  /** Local documents in the shared databases. A node that is away misses them, and their deletion. */
  async writeDrafts(): Promise<void> {
    for (const database of this.#shared.keys())
      await this.#put(`/${database}/_local/draft`, { secret: this.#marker(`${database}-draft`) });
  }

  /** Has to be repeated when one of the other nodes returns. */
  async eraseDraftsAt(hosts: readonly Host[]): Promise<void> {
    for (const database of this.#shared.keys()) {
      for (const host of hosts) {
        const { json } = await this.#world.ask('admin', host, `GET /${database}/_local_docs?${ownLocals}`);
        for (const { doc, id } of json.rows)
          if (this.markers.includes(doc.secret)) await this.#world.ask('admin', host, `DELETE /${database}/${id}`);
      }
      await this.#world.insist('admin', `POST /${database}/_compact`, {});
    }
  }

  /** As apps do that delete a document by adding a field to it. */
  deleteAccountWithProfile(): Promise<void> {
    return this.#replace(this.#account, { _deleted: true, secret: this.#marker('last-profile') });
  }

  /** The id is a secret too. */
  writePrivate(place: string): Promise<void> {
    return this.#put(`/${this.privateDatabase}/${this.#marker(`${place}-id`)}`, this.#content(place));
  }

  /** A node builds an index only when it is asked. */
  async buildIndexes(): Promise<void> {
    for (const host of this.#world.cluster.members)
      for (const name of this.databases)
        await this.#world.ask('admin', host, `GET /${name}/_design/views/_view/secrets`);
  }

  /** May be repeated. */
  async erase(): Promise<void> {
    const world = this.#world;
    await this.#emptyLeaves(this.#account);
    await world.insist('admin', `DELETE /${this.privateDatabase}`, undefined, 404);
    for (const database of this.#shared.keys()) {
      for (const id of ['purged', 'purged-failing', 'purged-tombstone', 'page']) {
        const leaves = (await this.#leavesOf(`/${database}/${id}`)).map(({ _rev }) => _rev);
        if (leaves.length > 0) await world.insist('admin', `POST /${database}/_purge`, { [id]: leaves });
      }
      await this.#replace(`/${database}/replaced`, { secret: 'removed' });
      await this.#replace(`/${database}/deleted`, { _deleted: true });
      await this.#emptyLeaves(`/${database}/tombstone`);
      await world.insist('admin', `POST /${database}/_compact`, {}, 404);
    }
  }

  #marker(place: string): string {
    const marker = `${this.name}:${place}:secret`;
    if (!this.markers.includes(marker)) this.markers.push(marker);
    return marker;
  }

  #content(place: string) {
    const photo = { content_type: 'image/png', data: btoa(this.#marker(`${place}-photo`)) };
    return { secret: this.#marker(place), _attachments: { photo } };
  }

  async #leavesOf(path: string): Promise<{ readonly _rev: string; readonly secret?: string }[]> {
    const { json, status } = await this.#world.insist('admin', `GET ${path}?open_revs=all`, undefined, 404);
    return status === 404 ? [] : json.map(({ ok }: { ok: object }) => ok);
  }

  async #emptyLeaves(path: string): Promise<void> {
    await this.#world.eventually('erased data is gone', async () => {
      const leaves = (await this.#leavesOf(path)).filter(({ secret }) => secret !== undefined);
      for (const { _rev } of leaves) await this.#put(path, { _rev, _deleted: true });
      return leaves.length === 0 ? undefined : `A leaf of ${path} keeps its content.`;
    });
  }

  async #put(path: string, body: object): Promise<void> {
    await this.#world.askUntil(isDone, 'admin', `PUT ${path}`, body);
  }

  async #replace(path: string, body: object): Promise<void> {
    const world = this.#world;
    for (let status = 409; status === 409;) {
      const { _rev } = (await world.insist('admin', `GET ${path}`, undefined, 404)).json;
      if (_rev === undefined) return;
      ({ status } = await world.askUntil(isDone, 'admin', `PUT ${path}`, { ...body, _rev }));
    }
  }
}
