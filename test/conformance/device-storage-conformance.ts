/**
 * The laws of every `DeviceStorage`, by seeded calls against a model. Browsers and other runtimes run this file too, so it uses
 * no test framework.
 *
 * 1. A read gives what the writes that were called before it have left, also when the caller has waited for none of them.
 * 2. Spaces and keys stay apart, and every text and byte comes back unchanged.
 * 3. A `decide` that throws stores nothing, and its caller gets that error.
 * 4. A storage that is opened again has everything.
 */

import { SeededRandom } from '../../simulation/random.ts';
import type { DeviceStoragePage } from '../../src/sdk/device/core/pages.ts';
import type { DeviceAttachmentBlob, DeviceStorage } from '../../src/sdk/device/ports/storage.ts';

const texts = ['', 'a', 'A', 'a\0b', 'a\0c', '\ud83d', '\ud83e', '\ufeff우유 🍵', '1', '1.0', `'"%_\\`, '__proto__'];
const hashes = ['0a', '0a1', '1e3', '1000'];
/** Some lie at the borders of the parts in which SQLite keeps a file. */
const fileSizes = [0, 1, 300, 5_000, 524_288, 524_289, 1_100_000];

function check(what: string, found: unknown, wanted: unknown): void {
  const [one, other] = [found, wanted].map((value) => String(JSON.stringify(value)));
  if (one !== other) throw new Error(`${what}: found ${one!.slice(0, 300)}, and not ${other!.slice(0, 300)}`);
}

async function describeFiles(files: readonly DeviceAttachmentBlob[]): Promise<string[]> {
  const describe = async ({ content, hash, size = content.size, storedMs }: DeviceAttachmentBlob) => {
    const bytes = new Uint8Array(await content.arrayBuffer());
    let checksum = 0;
    for (let at = 0; at < bytes.length; at++) checksum = (Math.imul(checksum, 31) + bytes[at]!) | 0;
    return [hash, size, bytes.length, content.type, storedMs, checksum].join();
  };
  return (await Promise.all(files.map(describe))).sort();
}

/** @param open gives the same storage each time, which is empty at first */
export async function checkDeviceStorageLaws(open: () => DeviceStorage, seed: number, rounds = 40): Promise<void> {
  const random = new SeededRandom(seed);
  const spaces = random.sample(texts, 4).map((name) => ({
    name,
    pages: [] as DeviceStoragePage[],
    files: new Map<string, DeviceAttachmentBlob>(),
  }));
  const notes = new Map<string, string>();
  let storage = open();
  let number = 0;

  function newPage(): DeviceStoragePage {
    number += random.between(1, 9);
    const text = random.pick(texts).repeat(random.chance(0.1) ? 30_000 : 1);
    return { number, epoch: random.hex(1), facts: { sequence: number, position: random.pick(texts) }, text };
  }

  async function pages(): Promise<void> {
    const space = random.pick(spaces);
    const access = random.pick(['read', 'relaxed', 'durable'] as const);
    const [from, limit] = [random.between(0, 1) * random.between(0, number), random.pick([1, 2, 1_000])];
    const wanted = space.pages.filter((page) => page.number >= from).slice(0, limit);
    const write = access !== 'read' && random.chance(0.9) ? newWrite(space.pages) : undefined;
    const error = random.chance(0.1) ? new RangeError('database is locked') : undefined;
    if (write && !error)
      space.pages = [...space.pages.filter((page) => !write.removed.includes(page.number)), ...write.added];
    let found: unknown;
    const step = storage.pages({ space: space.name, from, limit, access }, (given) => {
      found = given;
      if (error) throw error;
      return write;
    });
    const thrown = await step.catch((reason) => reason);
    if (thrown !== error) throw thrown ?? new Error('the error of `decide` was lost');
    check('pages', found, wanted);
  }

  function newWrite(present: readonly DeviceStoragePage[]) {
    const last = present.at(-1);
    // The signed-in user and the list of shared databases replace their page under its number.
    if (last && random.chance(0.2)) return { added: [{ ...newPage(), number: last.number }], removed: [last.number] };
    const removed = [...random.sample(present, random.between(0, 2)).map((page) => page.number), 1e9];
    return { added: Array.from({ length: random.between(0, 3) }, newPage), removed };
  }

  function setFile(): Promise<void> {
    const [{ files, name }, hash] = [random.pick(spaces), random.pick(hashes)];
    files.delete(hash);
    if (random.chance(0.3)) return storage.setFile(name, hash);
    const bytes = new Uint8Array(random.pick(fileSizes.slice(0, random.chance(0.3) ? undefined : 4)));
    for (let at = 0; at < bytes.length; at += 97) bytes[at] = random.word();
    const content = new Blob([bytes], { type: random.pick(['', 'image/png']) });
    files.set(hash, { hash, content, storedMs: 1_800_000_000_000 + random.word() });
    return storage.setFile(name, hash, files.get(hash));
  }

  async function file(): Promise<void> {
    const [{ files, name }, hash] = [random.pick(spaces), random.pick(hashes)];
    const wanted = [files.get(hash) ?? []].flat();
    check('file', await describeFiles(await storage.files(name, hash)), await describeFiles(wanted));
  }

  async function note(): Promise<void> {
    const [key, text] = [random.pick(texts), random.chance(0.3) ? undefined : random.pick(texts)];
    check('note', storage.notes.get(key), notes.get(key));
    storage.notes.set(key, text);
    if (text === undefined) notes.delete(key);
    else notes.set(key, text);
    check('keys', [...storage.notes.keys()].sort(), [...notes.keys()].sort());
  }

  for (let round = 0; round < rounds; round++) {
    const calls = Array.from({ length: random.between(1, 6) }, () => random.pick([pages, pages, setFile, file, note]));
    await Promise.all(calls.map((call) => call()));
    if (random.chance(0.2)) storage = open();
  }
  storage = open();
  for (const { files, name, pages } of spaces) {
    check('all files', await describeFiles(await storage.files(name)), await describeFiles([...files.values()]));
    const all = { space: name, from: 0, limit: 1_000, access: 'read' } as const;
    await storage.pages(all, (found) => void check('all pages', found, pages));
  }
  for (const key of texts) check('all notes', storage.notes.get(key), notes.get(key));
}
