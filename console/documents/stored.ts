/** Reads and writes a document. Its body stays the text that the node sent, or that the person typed. */

import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { documentPath, pathOf } from '../api/paths.ts';
import { hasStatus, request } from '../api/requests.ts';
import { checkObject, readObject } from '../json/reading.ts';
import { fieldTextsOf, objectText } from '../json/text.ts';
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
  const fields = fieldTextsOf(await answer.text());
  return {
    db,
    id: take(fields, '_id', id),
    rev: take(fields, '_rev', ''),
    isDeleted: take(fields, '_deleted', false),
    conflicts: take(fields, '_conflicts', []),
    attachments: take(fields, '_attachments', {}),
    body: objectText(fields),
  };
}

function take<T>(fields: Map<string, string>, name: string, otherwise: T): T {
  const text = fields.get(name);
  fields.delete(name);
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
  const fields = fieldTextsOf(body);
  if (id !== '' && take(fields, '_id', id) !== id) throw new Error(words().otherId);
  const files = { ...attachments, ...take(fields, '_attachments', {}) };
  fields.delete('_rev');
  if (id !== '') fields.set('_id', JSON.stringify(id));
  if (rev !== undefined) fields.set('_rev', JSON.stringify(rev));
  if (Object.keys(files).length > 0) fields.set('_attachments', JSON.stringify(files));
  return objectText(fields);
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
export async function changeFields(address: Address, changes: JsonObject): Promise<void> {
  const stored = await readStored(address);
  const fields = fieldTextsOf(stored.body);
  for (const [name, value] of Object.entries(changes)) {
    if (value === undefined) fields.delete(name);
    else fields.set(name, JSON.stringify(value));
  }
  await writeStored(stored, objectText(fields));
}

export async function deleteStored({ db, id, rev }: Address & { readonly rev: string }): Promise<void> {
  await request(documentPath(db, id), { method: 'DELETE', query: { rev } });
}

export function attachmentPath({ db, id }: Address, name: string): string {
  return `${documentPath(db, id)}/${pathOf(name)}`;
}

/** The content for comparisons, in which {@link fileValueOf} stands for an attachment. */
export function contentOf(stored: Stored | undefined): JsonObject {
  const files = Object.entries(stored?.attachments ?? {}).map(([name, stub]) => [name, fileValueOf(stub)]);
  return {
    ...readObject(stored?.body ?? '{}'),
    ...(stored?.isDeleted && { _deleted: true }),
    _attachments: Object.fromEntries(files),
  };
}

export function fileValueOf(stub: Stored['attachments'][string] | undefined): string | undefined {
  return stub && `${stub.digest} ${stub.content_type}`;
}
