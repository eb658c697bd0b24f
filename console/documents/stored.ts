/** Reads and writes a document. Its body stays the text that the node sent, or that the person typed. */

import type { JsonObject } from '../../src/document/json/json-values.ts';
import { documentPath, pathOf } from '../api/paths.ts';
import { hasStatus, request } from '../api/requests.ts';
import { checkObject, readObject } from '../json/reading.ts';
import { membersOf, objectText } from '../json/text.ts';
import { words } from './words.ts';

export interface Address {
  readonly db: string;
  readonly id: string;
}

export interface Attachment {
  readonly content_type: string;
  readonly digest: string;
  readonly length: number;
}

export interface Stored extends Address {
  readonly rev: string;
  readonly isDeleted: boolean;
  readonly conflicts: readonly string[];
  readonly attachments: Readonly<Record<string, Attachment>>;
  /** JSON without the members above. */
  readonly body: string;
}

/** Without `rev`, the winner. */
export async function readStored({ db, id }: Address, rev?: string): Promise<Stored> {
  const answer = await request(documentPath(db, id), { query: { rev, conflicts: true } });
  const members = membersOf(await answer.text());
  return {
    db,
    id: take(members, '_id', id),
    rev: take(members, '_rev', ''),
    isDeleted: take(members, '_deleted', false),
    conflicts: take(members, '_conflicts', []),
    attachments: take(members, '_attachments', {}),
    body: objectText(members),
  };
}

function take<T>(members: Map<string, string>, name: string, otherwise: T): T {
  const text = members.get(name);
  members.delete(name);
  return text === undefined ? otherwise : JSON.parse(text);
}

interface Envelope {
  /** Empty: the text or the node chooses it. */
  readonly id: string;
  readonly rev?: string | undefined;
  readonly attachments?: object;
}

/** The document around a body. A pasted `_rev` does not count. Throws when the body is not a JSON object. */
export function documentText({ id, rev, attachments }: Envelope, body: string): string {
  checkObject(body);
  const members = membersOf(body);
  if (id !== '' && take(members, '_id', id) !== id) throw new Error(words().otherId);
  const files = { ...attachments, ...take(members, '_attachments', {}) };
  members.delete('_rev');
  if (id !== '') members.set('_id', JSON.stringify(id));
  if (rev !== undefined) members.set('_rev', JSON.stringify(rev));
  if (Object.keys(files).length > 0) members.set('_attachments', JSON.stringify(files));
  return objectText(members);
}

export interface Written {
  readonly id: string;
  readonly rev: string;
  readonly hasFewCopies: boolean;
}

export async function writeStored(over: Address & Envelope, body: string): Promise<Written> {
  const answer = await request(pathOf(over.db), { method: 'POST', body: documentText(over, body) });
  return { ...(await answer.json()), hasFewCopies: answer.status === 202 };
}

export function createStored(address: Address, body: string): Promise<Written> {
  return writeStored(address, body).catch((error) => {
    throw hasStatus(error, 409) ? new Error(words().taken) : error;
  });
}

/** Sets members of the present revision, and removes those that are undefined. */
export async function changeMembers(address: Address, changes: JsonObject): Promise<void> {
  const stored = await readStored(address);
  const members = membersOf(stored.body);
  for (const [name, value] of Object.entries(changes)) {
    if (value === undefined) members.delete(name);
    else members.set(name, JSON.stringify(value));
  }
  await writeStored(stored, objectText(members));
}

export async function deleteStored({ db, id, rev }: Address & { readonly rev: string }): Promise<void> {
  await request(documentPath(db, id), { method: 'DELETE', query: { rev } });
}

export function attachmentPath({ db, id }: Address, name: string): string {
  return `${documentPath(db, id)}/${pathOf(name)}`;
}

/** The content for comparisons, in which the digest of an attachment stands for it. */
export function contentOf(stored: Stored | undefined): JsonObject {
  const digests = Object.entries(stored?.attachments ?? {}).map(([name, { digest }]) => [name, digest]);
  return {
    ...readObject(stored?.body ?? '{}'),
    ...(stored?.isDeleted && { _deleted: true }),
    _attachments: Object.fromEntries(digests),
  };
}
