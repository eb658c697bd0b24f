/** The titles of shared databases on devices. */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { memoryStorage, NoAnswerError, type SharedDatabase } from '../../src/sdk/device/device.ts';
import { gate, newcomer, PeopleWorld } from './people-world.ts';

const world = new PeopleWorld([undefined]);
const template = 'multi-leader';
type Phone = ReturnType<typeof world.device>;

async function listOf(source: { shared(): AsyncIterable<readonly SharedDatabase[]> }) {
  for await (const list of source.shared()) return list;
  throw new Error('The list has ended.');
}
const titlesOf = async (source: Parameters<typeof listOf>[0]) => (await listOf(source)).map(({ title }) => title);

async function storedListOf({ name, storage }: Phone): Promise<string> {
  let text = '';
  await storage.pages({ space: JSON.stringify([name, '_shared']), from: 0, limit: 1, access: 'read' }, ([page]) => {
    text = page?.text ?? '';
  });
  return text;
}

async function restartedOffline({ device, storage, subject }: Phone): Promise<Phone> {
  await device.close();
  const next = world.device(subject, { storage });
  next.goOffline();
  return next;
}

it('a title from before the sign-in shows at once, outlives a reload, and reaches the nodes with the database', async () => {
  const first = world.device(newcomer());
  first.goOffline();
  const { lists } = first.follow();
  const made = first.device.newDatabase(template);
  await first.device.database(made).setTitle('Trip');
  await expect
    .poll(() => lists.at(-1))
    .toEqual([{ name: made, template, right: 'manage', isPending: true, title: 'Trip' }]);
  await expect(first.device.database(made).setTitle('a'.repeat(201))).rejects.toThrow('at most 200 characters');

  const phone = await restartedOffline(first);
  expect(await titlesOf(phone.device)).toEqual(['Trip']);
  const board = phone.device.database(made);
  phone.goOnline();
  await phone.device.signIn();
  await expect.poll(() => listOf(world.client(phone.subject))).toMatchObject([{ name: board.name, title: 'Trip' }]);
  await expect.poll(() => titlesOf(phone.device)).toEqual(['Trip']);
});

it('creates a new database before it syncs it, so that no node refuses a request', async () => {
  const { device, line, subject } = await world.phone();
  const refused: string[] = [];
  const [creating, late] = [gate(), gate()];
  line.send = async (url, init) => {
    const response = await fetch(url, init);
    if (!response.ok) refused.push(`${response.status} ${url}`);
    if (init.method === 'PUT') creating.open();
    if (init.method === 'PUT') await late.passed;
    return response;
  };
  // The list creates this one, and the program opens it meanwhile.
  const name = device.newDatabase(template, 'a');
  await creating.passed;
  const boards = [device.database(name), device.database(device.newDatabase(template, 'b'))];
  await Promise.all(boards.map((board, at) => Promise.all([board.setTitle(`${at}`), board.put({ _id: 'card' })])));
  late.open();
  for (const board of boards) await board.synced();
  expect([refused, await titlesOf(world.client(subject))]).toEqual([[], ['0', '1']]);
});

it("follows another person's title, remembers it for an offline start, and forgets it at the sign-out", async () => {
  const subject = newcomer();
  const { name, notes } = await world.hosted(template, subject);
  const first = await world.phone(subject);
  const { lists } = first.follow();
  for (const title of ['Trip', '', 'Jeju']) {
    await notes.setTitle(title);
    await expect.poll(() => lists.at(-1)).toEqual([{ name, template, right: 'write', title: title || undefined }]);
  }
  await expect(first.device.database(name).setTitle('Mine')).rejects.toMatchObject({ status: 403 });
  const phone = await restartedOffline(first);
  expect(await titlesOf(phone.device)).toEqual(['Jeju']);
  await expect(phone.device.database(name).setTitle('Mine')).rejects.toThrow(NoAnswerError);
  await phone.device.signOut();
  expect(await storedListOf(phone)).not.toContain('Jeju');
});

it('keeps a title for a node that knows none, syncs meanwhile, and forgets it with the database', async () => {
  const phone = await world.phone();
  // The answer of 0.4.0, which takes the path for a document's.
  const refusal = { error: 'illegal_docid', reason: 'Only reserved document ids may start with underscore.' };
  phone.line.send = async (url, init) =>
    url.includes('/_title') ? Response.json(refusal, { status: 400 }) : fetch(url, init);
  const board = phone.device.database(phone.device.newDatabase(template));
  await board.setTitle('Trip');
  await board.synced();
  expect([await titlesOf(phone.device), await titlesOf(world.client(phone.subject))]).toEqual([['Trip'], [undefined]]);
  await expect(board.setTitle('Jeju')).rejects.toThrow('Titles need nodes of Tercet 0.5.0.');
  phone.line.send = fetch;
  await expect.poll(() => titlesOf(world.client(phone.subject))).toEqual(['Trip']);
  await phone.device.deleteDatabase(board.name);
  expect(await storedListOf(phone)).not.toContain('Trip');
});

it('opens the stored list of an earlier release', async () => {
  const [storage, subject] = [memoryStorage(), newcomer()];
  const name = await world.client(subject).newDatabase(template);
  const text = JSON.stringify({ turn: 3, rights: { [name]: 'manage' } });
  await storage.pages({ space: `["test:${subject}","_shared"]`, from: 0, limit: 1, access: 'durable' }, () => ({
    added: [{ number: 0, epoch: '', facts: { sequence: 0 }, text }],
    removed: [],
  }));
  const { device } = await world.phone(subject, { storage });
  expect(await listOf(device)).toEqual([{ name, template, right: 'manage' }]);
  await device.database(name).setTitle('Trip');
  expect(await titlesOf(device)).toEqual(['Trip']);
});

it('keeps its law: the last title of a new database arrives, unless another device has chosen one', async () => {
  const title = fc.constantFrom('a', 'b', '');
  const anyCase = fc.record({
    elsewhere: fc.constantFrom<string | undefined>(undefined, 'untitled', 'theirs', ''),
    titles: fc.array(title, { minLength: 1, maxLength: 3 }),
    isSignedIn: fc.boolean(),
    isOpen: fc.boolean(),
    /** The write whose answer gets lost: the creation, the title, or none. */
    lost: fc.constantFrom('-main?', '/_title', 'nothing'),
  });
  const property = fc.property(anyCase, async ({ elsewhere, isOpen, isSignedIn, lost, titles }) => {
    const first = world.device(newcomer());
    if (isSignedIn) await first.device.signIn();
    first.goOffline();
    const name = first.device.newDatabase(template, 'main');
    await Promise.all(titles.map((each) => first.device.database(name).setTitle(each)));
    expect(await titlesOf(first.device)).toEqual([titles.at(-1) || undefined]);

    const other = world.client(first.subject);
    const isChosen = elsewhere !== undefined && elsewhere !== 'untitled';
    const theirs = elsewhere !== undefined && other.database(await other.newDatabase(template, 'main'));
    if (theirs && isChosen) await theirs.setTitle(elsewhere);

    await first.device.close();
    const phone = world.device(first.subject, { storage: first.storage });
    let hasLost = false;
    phone.line.send = async (url, init) => {
      const response = await fetch(url, init);
      if (hasLost || !url.includes(lost)) return response;
      hasLost = true;
      throw new TypeError('no answer');
    };
    if (isOpen) phone.device.database(name);
    await phone.device.signIn();
    const expected = [(isChosen ? elsewhere : titles.at(-1)) || undefined];
    const state = async () => ({
      here: await titlesOf(phone.device),
      there: await titlesOf(other),
      waits: /"new"|"initialTitles":\{"/.test(await storedListOf(phone)),
    });
    await expect.poll(state).toEqual({ here: expected, there: expected, waits: false });
    await phone.device.close();
  });
  await fc.assert(property, { numRuns: 16, endOnFailure: true });
});
