/** What a device's push costs on the line, and that nobody notices a refused delta. */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { openNode } from '../../src/node.ts';
import { SharedText } from '../../src/sdk/device/text/text.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { upTo } from '../client/scene.ts';
import { LoneNode } from './lone-node.ts';
import { type Note, patch } from './world.ts';

const world = new LoneNode();
beforeAll(async () => {
  world.node = await openNode({ memory: true, listen: false, logLevel: 'silent' });
});
afterAll(() => world.node.close());

const hasDelta = (body: string) => body.includes('"_delta"');
const hashOf = (seed: unknown) => sha256Digest128(Buffer.from(String(seed)));
const words = (length: number) =>
  upTo(Math.ceil(length / 8))
    .map((at) => hashOf(at).slice(0, 7) + (at % 10 ? ' ' : '\n'))
    .join('');

async function newDatabase(settings = {}) {
  const name = `d${crypto.randomUUID()}`;
  await world.client.createDatabase(name, settings);
  return { name, remote: world.client.database<Note>(name) };
}

/** A phone that keeps the bodies of its pushes, and counts the bytes of all other bodies. */
async function countingPhone(name: string, options: { readonly resolver?: 'merge' } = {}) {
  const faults: unknown[] = [];
  const phone = world.phone(name, { ...options, onFault: (error) => faults.push(error) });
  const traffic = { pushes: [] as string[], pulled: 0, answer: (_body: string): Response | undefined => undefined };
  phone.line.fetch = async (url, init) => {
    const body = await new Response(init.body).text();
    if (url.endsWith('/_bulk_docs')) {
      traffic.pushes.push(body);
      return traffic.answer(body) ?? world.fetch(url, init);
    }
    traffic.pulled += body.length;
    const response = await world.fetch(url, init);
    const counter = new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, out) {
        traffic.pulled += chunk.length;
        out.enqueue(chunk);
      },
    });
    return new Response(response.body?.pipeThrough(counter), response);
  };
  await phone.notes.synced();
  return { ...phone, faults, traffic };
}

const lengthsOf = (texts: readonly string[]) => texts.map(({ length }) => length);

describe('a push is short', () => {
  it.each([
    ['keep', 300, 280],
    ['keep', 50_000, 280],
    ['merge', 300, 480],
    ['merge', 50_000, 480],
  ])('under %s for a number in %i bytes, also after 1,000 generations of others', async (resolver, length, most) => {
    const { name, remote } = await newDatabase({ strategy: 'multi-leader', resolver });
    const _revisions = { start: 1_000, ids: upTo(1_000).map(hashOf) };
    const docs = [{ _id: 'a', _revisions, text: words(length), n: 0 }];
    await world.post(`/${name}/_bulk_docs`, { new_edits: false, docs });
    const { notes, traffic } = await countingPhone(name);
    for (const n of upTo(4)) {
      await notes.update('a', patch({ n: n + 1 }));
      await notes.sent();
    }
    expect([await remote.get('a'), traffic.pushes.length]).toEqual([await notes.get('a'), 4]);
    expect(Math.max(...lengthsOf(traffic.pushes))).toBeLessThan(most);
    await notes.remove((await notes.get('a'))!);
    await notes.sent();
    expect([await remote.get('a'), traffic.pushes.at(-1)!.length < 600]).toEqual([undefined, true]);
  });

  it('for a keystroke in a shared text of 50 KB, also when two people type at once', async () => {
    const { name, remote } = await newDatabase({ strategy: 'multi-leader', resolver: 'text' });
    await remote.put({ _id: 'a', text: words(50_000) });
    const people = await Promise.all(
      ['Ann', 'Ben'].map(async (author) => {
        const phone = await countingPhone(name);
        const draft = phone.notes.draft('a');
        await draft.ready;
        return { ...phone, draft, text: new SharedText(draft, { author: () => author }) };
      }),
    );
    /** The most bytes that one person has sent or received. */
    const type = async (...typing: number[]) => {
      for (const { traffic } of people) Object.assign(traffic, { pushes: [], pulled: 0 });
      const wanted = people[0]!.text.shared.length + typing.length;
      for (const who of typing) people[who]!.text.shared.insert(who ? 40_000 : 10_000, 'x');
      await Promise.all(people.map(({ draft }) => draft.flush()));
      const isSettled = async ({ notes, text }: (typeof people)[number]) =>
        text.shared.length === wanted &&
        notes.sync.unsent === 0 &&
        (await notes.get('a'))?._rev === (await remote.get('a'))?._rev;
      await expect.poll(() => Promise.all(people.map(isSettled)), { interval: 5 }).toEqual([true, true]);
      return Math.max(...people.flatMap(({ traffic }) => [traffic.pushes.join('').length, traffic.pulled]));
    };
    // The first keystroke of each begins a version of the text, and may come before the other one waits for batches.
    for (const who of [0, 1]) await type(who);
    for (const who of [0, 1]) expect(await type(who)).toBeLessThan(600);
    // Each person gets both keystrokes and their merge.
    for (const _ of upTo(2)) expect(await type(0, 1)).toBeLessThan(3_000);
    expect(people.flatMap(({ faults }) => faults)).toEqual([]);
  });
});

describe('a refused delta goes whole, and the person notices nothing', () => {
  async function scene(settings = {}, options = {}) {
    const { name, remote } = await newDatabase({ strategy: 'multi-leader', ...settings });
    await remote.put({ _id: 'a', text: words(1_000) });
    const phone = await countingPhone(name, options);
    const noticed = new Set<string>();
    const { notes } = phone;
    notes.subscribe(() =>
      noticed.add(`${notes.sync.reason} ${notes.sync.delayed.length} ${notes.sync.refused.length}`),
    );
    const edit = async (n: number) => {
      await notes.update('a', patch({ n }));
      await notes.sent();
      expect([(await remote.get('a'))?.n, [...noticed], phone.faults]).toEqual([n, ['undefined 0 0'], []]);
    };
    return { ...phone, edit, name, remote };
  }

  it('when its base was compacted', async () => {
    const { name, notes, offline, remote, traffic } = await scene();
    await offline(async () => {
      await notes.update('a', patch({ title: 'tea' }));
      await remote.update('a', patch({ title: 'coffee' }));
      await (world.node.databases.get(name) as unknown as Database).compactor.request();
    });
    await notes.synced();
    expect(traffic.pushes.splice(0).map(hasDelta)).toEqual([true, false]);
    expect(await remote.get('a', { conflicts: true })).toMatchObject({ _conflicts: [expect.any(String)] });
  });

  it('only once where the node drops field versions', async () => {
    const { edit, traffic } = await scene({ resolver: 'last-write-wins' }, { resolver: 'merge' });
    for (const n of upTo(8)) await edit(n);
    expect(traffic.pushes.map(hasDelta).filter((isDelta) => !isDelta)).toHaveLength(1);
  });

  it.each([
    ['a node of 0.4.0', Response.json([{ id: 'a', error: 'doc_validation', reason: 'Bad special member: _delta' }])],
    ['a limit', Response.json({ error: 'too_large', reason: 'No.' }, { status: 413 })],
  ])('and ever fewer pushes try one where %s refuses every second one', async (_, refusal) => {
    const { edit, traffic } = await scene();
    let tries = 0;
    traffic.answer = (body) => (hasDelta(body) && tries++ % 2 === 0 ? refusal.clone() : undefined);
    for (const n of upTo(40)) await edit(n);
    expect(traffic.pushes.length - 40).toBeOneOf([4, 5, 6]);
  });
});
