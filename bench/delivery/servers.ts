/** The systems of the part `delivery`: one server each, and how a person uses its real client. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { WebSocket } from 'ws';
import { Doc, Map as YMap } from 'yjs';
import { connect, type Database } from '../../src/sdk/client/client.ts';
import { type DeviceDatabase, memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { SharedText } from '../../src/sdk/device/text/text.ts';
import { until } from '../clusters/cluster.ts';
import { startEtcd } from '../clusters/etcd.ts';
import { requestJson } from '../database-requests.ts';
import { hocuspocusVersion, startHocuspocus } from '../hocuspocus.ts';
import { cachedPackage } from '../npm-cache.ts';
import type { MeasuredSystem } from '../systems.ts';
import { newEtcdClient } from '../wires/etcd-npm.ts';
import { type CountedDocument, documentIds, documentOf, idOfEdit, proseOf, typeInto } from './content.ts';
import type { DeliveryServer, Person, Seat } from './group.ts';

export async function serveTercet(
  system: MeasuredSystem,
  directory: string,
  client: 'device' | 'typed',
): Promise<DeliveryServer> {
  const node = await system.start(directory);
  return {
    port: node.address.port,
    pid: node.process.pid!,
    stop: node.stop,
    async join(seat) {
      const { content, isFirst, name, port } = seat;
      const resolver = content === 'text' ? 'text' : 'merge';
      if (isFirst) await requestJson(`${node.url}/${name}?strategy=multi-leader&resolver=${resolver}`, 'PUT');
      const url = `http://127.0.0.1:${port}`;
      if (client === 'typed') return editDocuments(connect(url, { strict: true }).database(name), seat);
      const device = openDevice(url, { storage: memoryStorage() });
      const database = device.database<CountedDocument>(name);
      await database.synced();
      const person = await (content === 'text' ? editText(database, seat) : editDocuments(database, seat));
      await database.sent();
      return { ...person, close: () => Promise.all([person.close(), device.close()]) };
    },
  };
}

/** Like the people of the other systems, this one has the documents from the feed, and reads nothing before an edit. */
async function editDocuments(
  database: Pick<Database<CountedDocument>, 'bulk' | 'changes' | 'put'>,
  { isFirst, onEdit, onError, size }: Seat,
): Promise<Person> {
  if (isFirst) await database.bulk(documentIds.map((_id) => ({ _id, ...documentOf(size) })));
  const open = new AbortController();
  const documents = new Map<string, CountedDocument & { readonly _id: string }>();
  await new Promise<void>((resolve, reject) => {
    const follow = async () => {
      for await (const { document, id } of database.changes({ live: true, signal: open.signal })) {
        documents.set(id, document!);
        if (documents.size === documentIds.length) resolve();
        onEdit(document!.count);
      }
    };
    follow().catch((error) => {
      onError(error);
      reject(error);
    });
  });
  return { edit: (count) => database.put({ ...documents.get(idOfEdit(count))!, count }), close: () => open.abort() };
}

async function editText(database: DeviceDatabase<CountedDocument>, { isFirst, onEdit, size }: Seat): Promise<Person> {
  const draft = database.draft('text');
  await draft.ready;
  const text = new SharedText(draft, { author: () => 'Anna' });
  if (isFirst) text.shared.insert(0, proseOf(size));
  await draft.flush();
  text.shared.observe(() => onEdit(text.shared.length - size));
  return {
    edit(edit) {
      typeInto(text.shared, size, edit);
      // A draft would gather several keystrokes.
      return draft.flush();
    },
    close: () => text.close(),
  };
}

export async function serveEtcd(directory: string): Promise<DeliveryServer> {
  const { leader, pids, stop } = await startEtcd(directory, ['e1']);
  return { port: leader.port, pid: pids[0]!, stop, join: joinEtcd };
}

async function joinEtcd({ isFirst, name, onEdit, onError, port, size }: Seat): Promise<Person> {
  const client = newEtcdClient(`http://127.0.0.1:${port}`);
  const document = documentOf(size);
  const put = (id: string, count: number) =>
    client.kv.put({ key: Buffer.from(`${name}/${id}`), value: Buffer.from(JSON.stringify({ ...document, count })) });
  if (isFirst) for (const id of documentIds) await put(id, 0);
  const watcher = await client.watch().prefix(`${name}/`).create();
  watcher.on('put', ({ value }) => onEdit(JSON.parse(value.toString()).count));
  watcher.on('error', onError);
  return { edit: (count) => put(idOfEdit(count), count), close: () => watcher.cancel().then(() => client.close()) };
}

/** The part of `@hocuspocus/provider` that is used. */
interface ProviderModule {
  readonly HocuspocusProvider: new (
    options: object,
  ) => { readonly isSynced: boolean; readonly hasUnsyncedChanges: boolean; destroy(): void };
}

export async function serveHocuspocus(): Promise<DeliveryServer> {
  // Without its peer dependencies the provider finds the project's Yjs. Two copies in one process do not work together.
  const home = cachedPackage('@hocuspocus/provider', hocuspocusVersion, ['--legacy-peer-deps']);
  const entry = join(home, 'node_modules/@hocuspocus/provider/dist/hocuspocus-provider.esm.js');
  const module: ProviderModule = await import(pathToFileURL(entry).href);
  return { ...(await startHocuspocus()), join: (seat) => joinHocuspocus(module, seat) };
}

async function joinHocuspocus({ HocuspocusProvider }: ProviderModule, seat: Seat): Promise<Person> {
  const { content, isFirst, name, onEdit, port, size } = seat;
  const document = new Doc();
  const [cards, text] = [document.getMap<YMap<unknown>>('cards'), document.getText('text')];
  if (isFirst && content === 'text') text.insert(0, proseOf(size));
  else if (isFirst) for (const id of documentIds) cards.set(id, new YMap(Object.entries(documentOf(size))));
  const provider = new HocuspocusProvider({
    ...{ url: `ws://127.0.0.1:${port}`, name, document, WebSocketPolyfill: WebSocket },
    // The other systems send no presence. Without it a quiet connection would count as broken.
    ...{ awareness: null, messageReconnectTimeout: 3_600_000 },
  });
  await until(
    'Hocuspocus has synced',
    async () => (provider.isSynced && !provider.hasUnsyncedChanges) || undefined,
    30,
  );
  text.observe(() => onEdit(text.length - size));
  cards.observeDeep(([event]) => onEdit(event!.target.get('count')));
  return {
    edit: async (edit) =>
      content === 'text' ? typeInto(text, size, edit) : cards.get(idOfEdit(edit))!.set('count', edit),
    close: () => provider.destroy(),
  };
}
