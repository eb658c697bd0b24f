// The app that react-native.test.ts bundles. The test calls its steps by name, and looks at the node from outside.
import { DeviceEventEmitter } from 'react-native';
import { ConflictError, connect } from 'tercet/client';
import { memoryStorage, openDevice, orderBetween, sqliteStorage } from 'tercet/device';
import { useAttachment, useLive } from 'tercet/react';
import { SharedText } from 'tercet/text';
import * as Y from 'tercet/yjs';

const ownGlobals = () => [globalThis.fetch, globalThis.Blob, globalThis.crypto, globalThis.addEventListener];
const globalsAtStart = ownGlobals();
const toBase64 = (bytes) => btoa(Array.from(new Uint8Array(bytes), (byte) => String.fromCharCode(byte)).join(''));
const fromBase64 = (text) => Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
const contentOf = async (blob) => ({ type: blob.type, data: toBase64(await blob.arrayBuffer()) });

const shown = {};
const faults = [];
let sqlite;
let device;
let client;
let notes;
let draft;
let text;

async function follow(name, database) {
  for await (const documents of database.live({ selector: { kind: 'task' } }))
    shown[name] = documents.map(({ title }) => title).sort();
}

phone.emit = (name, value) => DeviceEventEmitter.emit(name, value);
phone.steps = {
  async open(url, file) {
    sqlite = new (await initSqlJs()).Database(file ? fromBase64(file) : undefined);
    // The call of expo-sqlite.
    const getAllSync = (sql, values) => {
      const statement = sqlite.prepare(sql, values);
      try {
        const rows = [];
        while (statement.step()) rows.push(statement.getAsObject());
        return rows;
      } finally {
        statement.free();
      }
    };
    device = openDevice(url, { storage: sqliteStorage({ getAllSync }), onFault: (error) => faults.push(`${error}`) });
    client = connect(url, { credentials: { name: 'anna', password: 'pässword' } });
    notes = device.database('notes', { resolver: 'text' });
    return device.user;
  },
  file: () => toBase64(sqlite.export()),
  faults: () => faults,
  device: (name, ...values) => device[name](...values),
  notes: (name, ...values) => notes[name](...values),
  sync: () => notes.sync,
  session: async () => (await (await device.request('/_session')).json()).userCtx.name,

  follow() {
    void follow('device', notes);
    void follow('client', client.database('notes'));
  },
  shown: () => shown,

  async attach(data) {
    const progress = [];
    const onProgress = (sent) => progress.push(sent);
    const first = await notes.attach(await notes.put({ _id: 'photo' }), 'bytes', fromBase64(data), {
      type: 'image/png',
    });
    await notes.attach(first, 'blob', new Blob(['Grüße'], { type: 'text/plain' }));
    const direct = client.database('notes');
    const second = await direct.attach(await direct.put({ _id: 'scan' }), 'bytes', fromBase64(data), { onProgress });
    await direct.attach(second, 'blob', new Blob(['Grüße'], { type: 'text/plain' }));
    return progress;
  },
  deviceAttachment: async (id, name) => contentOf(await notes.attachment(id, name)),
  clientAttachment: async (id, name) => contentOf(await client.database('notes').attachment(id, name)),

  async transact() {
    const shop = client.database('shop');
    const { rev } = await shop.put({ _id: 'lamp', left: 2, order: orderBetween() });
    await shop.transact(async (tx) => {
      const lamp = await tx.get('lamp');
      tx.put({ ...lamp, left: lamp.left - 1 });
      tx.add({ item: 'lamp' });
    });
    const late = await shop.put({ _id: 'lamp', _rev: rev }).catch((error) => error);
    const changes = [];
    for await (const { document } of shop.changes()) changes.push(document.left ?? document.item);
    return { changes: changes.sort(), isConflict: late instanceof ConflictError };
  },
  async abort() {
    const stop = new AbortController();
    const call = client.database('shop').get('lamp', { signal: stop.signal });
    stop.abort(new Error('the screen has closed'));
    await call;
  },

  async share() {
    const name = device.newDatabase('list');
    await device.database(name).put({ _id: 'milk' });
    return name;
  },
  invite: (name) => device.database(name).invite({}),

  async type(id, letters) {
    const draft = notes.draft(id);
    await draft.ready;
    text = new SharedText(draft, { author: () => 'Anna' });
    const undo = new Y.UndoManager(text.shared, { captureTimeout: 0 });
    text.shared.insert(0, letters);
    text.shared.insert(0, 'a slip');
    undo.undo();
    await draft.flush();
    return text.doc instanceof Y.Doc;
  },
  text: () => text.shared.toString(),
  /** A draft saves its first change at once, and the next one after a pause. */
  async beginDraft(id, title) {
    draft = notes.draft(id);
    await draft.ready;
    draft.change({ title: '' });
    await draft.flush();
    draft.change({ title });
  },
  isDraftSaved: () => draft.isSaved,

  withoutStorage: (url) => openDevice(url),
  withOwnFetch: (url) =>
    openDevice(url, { storage: memoryStorage(), fetch: () => Promise.resolve(new Response('{}')) }).signIn('a', 'b'),
  surroundings: () => ({
    hasItsGlobals: ownGlobals().every((each, at) => each === globalsAtStart[at]) && !globalThis.crypto,
    hooks: [typeof useLive, typeof useAttachment],
  }),
};
