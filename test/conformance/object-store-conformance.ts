/** What every object store must do, as src/storage/objects/object-store.ts promises it. */

import { randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { hasConditionalWrites } from '../../src/storage/objects/conditional-writes.ts';
import { type ListedObject, type ObjectStore, objectBytesMax } from '../../src/storage/objects/object-store.ts';

export async function listAll(store: ObjectStore, prefix = '', after = ''): Promise<ListedObject[]> {
  const listed: ListedObject[] = [];
  for await (const object of store.list(prefix, { after })) listed.push(object);
  return listed;
}

const textOf = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString();

const plainNames = ['a/B', 'a/b/c', 'a/b/d/e', 'a/b0', 'a0', 'b/_', 'c'];
/** `-` and `.` sort before the slash. So with these names, the order is not that of a walk through directories. */
const namesBesideFolders = ['a-b', 'a.b/c', 'a/b-c'];

/**
 * @param open gives an empty store each time
 * @param options.walksDirectories leaves out the lists in which SeaweedFS differs from S3, as the port allows
 * @param options.overwrites the store has no conditional writes
 */
export function testObjectStore(
  open: () => ObjectStore | Promise<ObjectStore>,
  { overwrites = false, walksDirectories = false } = {},
): void {
  const names = [...plainNames, ...(walksDirectories ? [] : namesBesideFolders)].sort();
  const isFolder = (text: string) => names.some((name) => name.startsWith(`${text}/`));
  const beginnings = [...new Set(names.flatMap((name) => [...name, ''].map((_, length) => name.slice(0, length))))];
  const positions = beginnings.filter((text) => !(walksDirectories && isFolder(text)));
  const name = fc.constantFrom(...names);
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ put: name, text: fc.constantFrom('', 'x', 'xy', 'abcdef') }) },
    fc.record({ delete: name }),
    fc.record({ get: name, range: fc.option(fc.record({ start: fc.nat(7), end: fc.nat(7) })) }),
    fc.record({ list: fc.constantFrom(...beginnings), after: fc.constantFrom(...positions) }),
  );

  test('answers any sequence of calls as a map does, whose values only a store without conditional writes changes', async () => {
    const law = fc.property(fc.array(step, { minLength: 25, maxLength: 40 }), async (steps) => {
      const [store, model] = [await open(), new Map<string, string>()];
      for (const each of [...steps, { list: '', after: '' }]) {
        if ('put' in each) {
          if (overwrites || !model.has(each.put)) model.set(each.put, each.text);
          const expected = model.get(each.put) === each.text ? 'created' : 'exists';
          expect(await store.put(each.put, Buffer.from(each.text))).toBe(expected);
        } else if ('delete' in each) {
          model.delete(each.delete);
          await store.delete(each.delete);
        } else if ('get' in each) {
          const { range } = each;
          const expected = model.get(each.get)?.slice(range?.start, range?.end);
          expect(textOf(await store.get(each.get, range ? { range } : {}))).toBe(expected);
        } else {
          const wanted = names.filter((name) => model.has(name) && name.startsWith(each.list) && name > each.after);
          const expected = wanted.map((name) => ({ name, bytes: model.get(name)!.length }));
          expect(await listAll(store, each.list, each.after)).toEqual(expected);
        }
      }
    });
    await fc.assert(law, { numRuns: 5, endOnFailure: true });
  });

  test('lists in the order of the names, from any prefix and after any name', async () => {
    const store = await open();
    for (const name of names) await store.put(name, Buffer.from(name));
    const listNames = async (prefix: string, after: string) =>
      (await listAll(store, prefix, after)).map(({ name }) => name);
    for (const text of beginnings)
      expect(await listNames(text, ''), `prefix ${text}`).toEqual(names.filter((name) => name.startsWith(text)));
    for (const text of positions)
      expect(await listNames('', text), `after ${text}`).toEqual(names.filter((name) => name > text));
    expect(await listNames('b/', 'a/B'), 'after a name in an earlier folder').toEqual(['b/_']);
  });

  test('keeps an object of the largest size, and reads its ranges', async () => {
    const [store, bytes] = [await open(), randomBytes(objectBytesMax)];
    expect(await store.put('large', bytes)).toBe('created');
    expect(await store.put('large', bytes)).toBe('created');
    expect(bytes.equals((await store.get('large'))!)).toBe(true);
    const tail = await store.get('large', { range: { start: 4_000_000, end: 9_000_000 } });
    expect(bytes.subarray(4_000_000).equals(tail!)).toBe(true);
  });

  test('keeps the bytes of one of several concurrent writers, which is the only winner of a conditional write', async () => {
    const store = await open();
    // SeaweedFS lets the writers of one name wait a second for each other.
    const texts = ['a', 'b', 'c'];
    const race = async (name: string) => {
      const results = await Promise.all(texts.map((text) => store.put(name, Buffer.from(text))));
      const kept = textOf(await store.get(name));
      expect(texts).toContain(kept);
      expect(texts.filter((_, index) => results[index] === 'created')).toEqual(overwrites ? texts : [kept]);
    };
    await Promise.all(names.map(race));
  });

  test('shows whether it has conditional writes, also a second time', async () => {
    const store = await open();
    for (const _ of [1, 2]) expect(await hasConditionalWrites(store)).toBe(!overwrites);
  });

  test('rejects with the reason of an aborted signal, and changes nothing', async () => {
    const [store, reason] = [await open(), new Error('stopped')];
    const options = { signal: AbortSignal.abort(reason) };
    await store.put('kept', Buffer.from('x'));
    await expect(store.put('new', Buffer.from('x'), options)).rejects.toBe(reason);
    await expect(store.get('kept', options)).rejects.toBe(reason);
    await expect(store.delete('kept', options)).rejects.toBe(reason);
    await expect(store.list('', options)[Symbol.asyncIterator]().next()).rejects.toBe(reason);
    expect(await listAll(store)).toEqual([{ name: 'kept', bytes: 1 }]);
  });

  test('takes no name that could lead out of it, and no object that is too large', async () => {
    const store = await open();
    for (const name of ['', '../a', 'a/../b', '/a', 'a/', 'a//b', 'a\\b', '.a', 'a:b', 'a\n']) {
      for (const call of [() => store.put(name, Buffer.from('x')), () => store.get(name), () => store.delete(name)])
        await expect(call()).rejects.toThrow('is no name of an object');
    }
    await expect(store.put('a', new Uint8Array(objectBytesMax + 1))).rejects.toThrow('too large');
  });
}
