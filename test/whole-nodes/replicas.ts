/** Reads whole replicas over HTTP, and compares them. */

import { isDeepStrictEqual } from 'node:util';
import { bucketChunkBytes } from '../../src/storage/objects/content-objects.ts';
import type { Host } from './machines/host.ts';
import { BrokenPromise } from './model/broken-promise.ts';
import { type Revision, tokensOf } from './model/documents.ts';
import { type Database, isOk, textOf, type World } from './world.ts';

interface ChangeRow {
  readonly id: string;
  readonly changes: readonly { readonly rev: string }[];
}

/** The content of the attachment that has this token as its name. Its last digit decides its size. */
export function contentOf(token: string, { isLarge = false } = {}): Buffer {
  const digit = Number(token.at(-1)) || 0;
  const largeBytes = digit === 9 ? 1_100_000 : bucketChunkBytes;
  return Buffer.alloc(1 + digit * 700 + (isLarge ? largeBytes : 0), token);
}

/** The live leaves of one replica, without design documents. A text says why they cannot be read. */
async function leavesAt(world: World, host: Host, name: string): Promise<Revision[] | string> {
  const changes = await world.ask('admin', host, `GET /${name}/_changes?style=all_docs`);
  if (!isOk(changes)) return textOf(changes);
  const rows = (changes.json.results as ChangeRow[]).filter(({ id }) => !id.startsWith('_'));
  const docs = rows.flatMap(({ changes, id }) => changes.map(({ rev }) => ({ id, rev })));
  const read = await world.ask('admin', host, `POST /${name}/_bulk_get?attachments=true`, { docs });
  if (!isOk(read)) return textOf(read);
  const leaves: (Revision | undefined)[] = read.json.results.map(
    ({ docs: [leaf] }: { docs: [{ ok?: Revision }] }) => leaf.ok,
  );
  if (leaves.includes(undefined)) return textOf(read);
  return (leaves as Revision[]).filter(({ _deleted }) => !_deleted);
}

/** The edits that a node shows in its feed. Unlike a read of a leaderless document, the feed repairs no replica. */
export async function tokensAt(world: World, host: Host, name: string): Promise<string[]> {
  const changes = await world.ask('admin', host, `GET /${name}/_changes?include_docs=true`);
  const rows: { readonly doc?: Revision }[] = isOk(changes) ? changes.json.results : [];
  return rows.flatMap(({ doc }) => (doc ? tokensOf(doc) : []));
}

/** `id rev` for each revision, in one order. */
export function namesOf(revisions: readonly Revision[]): string[] {
  const compared = revisions.filter(({ _id }) => !_id.startsWith('_'));
  return compared.map(({ _id, _rev }) => `${_id} ${_rev}`).sort();
}

/**
 * Waits until all members show the same live leaves, and checks each of them.
 * @param name the database itself, or a copy of it
 */
export async function agreedLeaves(world: World, database: Database, name = database.name): Promise<Revision[]> {
  let leaves: Revision[] = [];
  await world.eventually('replicas agree', async () => {
    const { members } = world.cluster;
    const replicas = await Promise.all(members.map((host) => leavesAt(world, host, name)));
    const shown = replicas.map((each) => (typeof each === 'string' ? each : namesOf(each).join(', ')));
    if (replicas.some((each) => typeof each === 'string') || new Set(shown).size > 1)
      return members.map((host, at) => `${name} at ${host.name}: ${shown[at]}`).join('\n');
    leaves = replicas[0] as Revision[];
    for (const leaf of (replicas as Revision[][]).flat()) checkLeaf(world, database, leaf);
    return undefined;
  });
  return leaves;
}

function checkLeaf(world: World, database: Database, leaf: Revision): void {
  world.see(database, leaf);
  for (const [token, attachment] of Object.entries(leaf._attachments ?? {})) {
    const data = 'data' in attachment ? String(attachment.data) : '';
    if (data !== contentOf(token, { isLarge: data.length > bucketChunkBytes }).toString('base64'))
      throw new BrokenPromise('contents stay as written', `${database.name}/${leaf._id}/${token} has changed`);
  }
}

/** The winning revisions at the end of a run. */
export async function winnersOf(world: World, { name }: Database): Promise<Revision[]> {
  const { json } = await world.insist('admin', `GET /${name}/_all_docs?include_docs=true`);
  return json.rows.map(({ doc }: { doc: Revision }) => doc);
}

/** A complaint for `eventually`, unless a client has the winning revisions with their fields, and no others. */
export async function difference(
  world: World,
  database: Database,
  client: string,
  revisions: readonly Revision[],
  isWanted = (_: Revision) => true,
) {
  const winners = (await winnersOf(world, database)).filter(isWanted);
  const [had, wanted] = [revisions, winners].map((each) => namesOf(each).join(', '));
  if (had !== wanted) return `${client} has ${had}, but ${database.name} has ${wanted}`;
  const fieldsOf = (revision = {}) => Object.fromEntries(Object.entries(revision).filter(([name]) => name[0] !== '_'));
  for (const revision of revisions) {
    const both = [revision, winners.find(({ _id }) => _id === revision._id)].map(fieldsOf);
    if (!isDeepStrictEqual(both[0], both[1]))
      throw new BrokenPromise(
        'contents stay as written',
        `${client} and ${database.name} have ${JSON.stringify(both)}`,
      );
  }
  return undefined;
}

/** The leaves that the other end of a replication does not know. It may know later revisions too, as after a restore. */
export async function lackedOf(
  leaves: readonly Revision[],
  revsDiff: (asked: object) => Promise<Record<string, { readonly missing: readonly string[] }>>,
): Promise<string[]> {
  const revsOf = (id: string) => leaves.filter(({ _id }) => _id === id).map(({ _rev }) => _rev);
  const lacked = await revsDiff(Object.fromEntries(leaves.map(({ _id }) => [_id, revsOf(_id)])));
  return namesOf(leaves.filter(({ _id, _rev }) => lacked[_id]?.missing.includes(_rev!)));
}

/** The revisions that wait for an admin at any node. Only a leaderless database has some. */
export async function quarantineOf(world: World, name: string): Promise<Revision[]> {
  const revisions: Revision[] = [];
  for (const host of world.cluster.members) {
    const read = async (query = '') => (await world.ask('admin', host, `GET /${name}/_quarantine${query}`)).json;
    for (const { id, rev } of (await read()).rows ?? []) revisions.push(await read(`?id=${id}&rev=${rev}`));
  }
  return revisions;
}
