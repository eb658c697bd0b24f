/** Vue wraps everything that an app puts into `ref` or `reactive` in a proxy, down to the last field. */

import { reactive, ref } from '@vue/reactivity';
import { describe, expect, it } from 'vitest';
import * as client from '../../src/sdk/client/client.ts';
import * as device from '../../src/sdk/device/device.ts';
import * as text from '../../src/sdk/device/text/text.ts';
import { admin, collect } from '../client/scene.ts';
import { DeviceWorld, patch } from './world.ts';

const world = new DeviceWorld(1);

const inRef = <Value>(value: Value) => ref(value).value as Value;

interface Tagged {
  tags: string[];
  title?: string;
}

it('leaves alone each object of a class that the package hands out', async () => {
  const { name, remote, ann } = await world.pair({ text: 'tea' });
  const replicas = client.connectReplicas({ n1: world.cluster.urls[0]! });
  const draft = ann.notes.draft('a');
  await draft.ready;
  const shared = new text.SharedText(draft);
  const handedOut = [
    ...[world.scene.tercet, remote, remote.find({}), remote.live({}), replicas, replicas.database(name)],
    ...[ann.device, ann.notes, ann.notes.find({}), ann.notes.live({}), device.memoryStorage(), draft, shared],
    shared.doc.getMap('shapes'),
  ];
  const reached = new Set<object>(handedOut);
  for (const each of reached) {
    const isPlain = [Object.prototype, Array.prototype].includes(Object.getPrototypeOf(each));
    if (!isPlain) expect.soft(inRef(each) === each, each.constructor.name).toBe(true);
    // The fields of Yjs's objects are its own.
    if (isPlain || each === shared)
      for (const field of Object.values(each)) if (field && typeof field === 'object') reached.add(field);
  }
  const exported: unknown[] = Object.values({ ...client, ...device, ...text });
  const withPrivateMembers = exported.filter((each) => /^class .*this\.#/s.test(String(each)));
  expect([...reached].map((each) => each.constructor)).toEqual(expect.arrayContaining(withPrivateMembers));

  expect(inRef(ann.device).user).toBe('ann');
  inRef(shared.shared).insert(0, 'green ');
  await inRef(draft).close();
  await inRef(ann.notes).sent();
  expect(await inRef(remote).get('a')).toMatchObject({ text: 'green tea' });
});

describe.each(['client', 'device'] as const)('a %s', (kind) => {
  it('takes proxies as documents, queries and options', async ({ onTestFinished }) => {
    const { name } = await world.database();
    const urls = reactive([...world.cluster.urls]);
    const options = reactive({ credentials: { ...admin }, headers: { 'x-app': 'vue' } });
    const tercet =
      kind === 'client'
        ? client.connect(urls, options)
        : device.openDevice(urls, reactive({ ...options, storage: device.memoryStorage() }));
    onTestFinished(() => ('close' in tercet ? tercet.close() : undefined));
    const notes = inRef(tercet.database<Tagged>(name, reactive({})));
    const written = inRef(await notes.put(reactive({ _id: 'a', tags: ['tea'] }), reactive({ deadlineMs: 10_000 })));
    await notes.attach(written, 'leaf', inRef(new Uint8Array([1, 2])));
    await notes.bulk(reactive([{ _id: 'b', tags: ['milk'] }]));
    await notes.update('b', (now) => reactive({ ...now!, title: 'Milk' }));
    const shown = inRef((await notes.get('a'))!);
    shown.tags.push('green');
    await notes.put(shown);
    const query = reactive({ selector: { _id: { $in: ['a', 'b'] } } });
    expect(await collect(notes.find(query))).toMatchObject([
      { tags: ['tea', 'green'], _attachments: { leaf: { length: 2 } } },
      { tags: ['milk'], title: 'Milk' },
    ]);
  });

  it('removes all sides of a document that it gets back as a proxy', async () => {
    const { remote, ann, ben } = await world.pair({ n: 0 }, { strategy: 'multi-leader', resolver: 'keep' });
    await ann.offline(async () => {
      await ann.notes.update('a', patch({ n: 1 }));
      await ben.notes.update('a', patch({ n: 2 }));
      await ben.notes.sent();
    });
    await ann.notes.sent();
    const notes = kind === 'client' ? remote : ann.notes;
    await expect.poll(async () => (await notes.get('a', { conflicts: true }))!._conflicts).toHaveLength(1);
    await notes.remove(inRef((await notes.get('a'))!));
    expect(await notes.get('a')).toBeUndefined();
  });
});

it('counts the votes of two reads that a form holds as proxies', async () => {
  const { remote, ann } = await world.pair({ n: 0 }, { strategy: 'multi-leader', fields: { n: 'counter' } });
  const reads = inRef([(await ann.notes.get('a'))!, (await ann.notes.get('a'))!]);
  for (const read of reads) await ann.notes.save(read, { n: 1 });
  await ann.notes.sent();
  expect(await remote.get('a')).toMatchObject({ n: 2 });
});

it('saves each change of a form that edits its lists in place', async () => {
  const { name } = await world.database();
  const notes = world.phone(undefined, 'other').device.database<Tagged>(name);
  await notes.put({ _id: 'a', tags: [] });
  const draft = notes.draft('a');
  await draft.ready;
  const form = reactive({ tags: draft.value!.tags });
  for (const tag of ['tea', 'milk', 'bread']) {
    form.tags.push(tag);
    draft.change(form);
    await draft.flush();
    expect((await notes.get('a'))!.tags).toEqual([...form.tags]);
  }
});
