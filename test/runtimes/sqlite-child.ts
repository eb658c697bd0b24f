/** A program with a device on the SQLite of its runtime. sqlite.test.ts starts it with a driver, a file, a job and that job's values. */

import { writeSync } from 'node:fs';
import { openDevice, sqliteStorage } from '../../src/sdk/device/device.ts';
import { checkDeviceStorageLaws } from '../conformance/device-storage-conformance.ts';

const [driver, file, mode, job, ...values] = process.argv.slice(2) as [string, string, string, string, ...string[]];
const loaded = await import(driver);
const database = new (loaded.DatabaseSync ?? loaded.default)(file);
if (mode === 'wal') database.exec('PRAGMA busy_timeout = 5000; PRAGMA journal_mode = WAL');
const say = (line: unknown) => writeSync(1, `${JSON.stringify(line)}\n`);

function open(url: string, isOnline: boolean) {
  const offline = () => Promise.reject(new TypeError('no network'));
  const device = openDevice(url, { storage: sqliteStorage(database), ...(!isOnline && { fetch: offline }) });
  return { device, notes: device.database<{ text: string }>(mode) };
}

const jobs: Record<string, (...values: string[]) => Promise<void>> = {
  laws: () => checkDeviceStorageLaws(() => sqliteStorage(database), 1, 25),

  async signIn(url, name, password) {
    const { device, notes } = open(url, true);
    await device.signIn(name, password);
    await notes.synced();
    await device.close();
  },

  /** Says the id of each acknowledged write, until it is killed. */
  async write(url, prefix) {
    const { notes } = open(url, false);
    for (let count = 0; ; count++) {
      const _id = `${prefix}-${count}`;
      const attachments = count % 4 === 0 && { _attachments: { file: { data: new Blob([_id.repeat(120_000)]) } } };
      await notes.put({ _id, text: _id.repeat(2_000), ...attachments });
      say(_id);
      // A writer that never pauses would keep the lock from the other one.
      if (count % 2 === 1) await new Promise((resolve) => setTimeout(resolve, 15));
    }
  },

  async send(url) {
    const { device, notes } = open(url, true);
    say({ user: device.user, ...database.prepare('PRAGMA integrity_check').get() });
    await notes.sent();
    const draft = notes.draft('draft');
    await draft.ready;
    for (const text of ['first', 'last']) draft.change({ text });
    await device.close();
  },

  async readDraft(url) {
    const { device, notes } = open(url, false);
    say((await notes.get('draft'))?.text);
    await device.close();
  },
};

await jobs[job]!(...values);
database.close();
