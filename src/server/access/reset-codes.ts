/**
 * Makes and checks the one-time codes with which users choose a new password, for http/endpoints/password-reset.ts.
 *
 *   the code      <name in hex>.<128 random bits in hex>
 *   its record    _users/_local/tercet-reset/anna   { "hash": "…", "expires": "2027-01-02T09:00:00.000Z" }
 *
 * Only server admins read and write local documents of `_users`, so no user can plant a record to get around `--old-password`.
 *
 * 1. A user has one record, so a new code ends the former one.
 * 2. The hash covers the user's present password, so each new password ends the code. Using a code is therefore one write of the
 *    user's document, which of two uses only one can make. The hash for a user without a password covers the revision instead.
 */

import { createHash, randomBytes } from 'node:crypto';
import { userNameOfResetCode } from '../../core/calls/reset-code-format.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentRevision } from '../../storage/database/model.ts';
import { equalsInConstantTime } from './key-ring.ts';
import { passwordHashFromFields } from './password.ts';
import { userDocumentIdPrefix } from './user-documents.ts';

/** The winning revision of a user's document. Undefined if the user is missing or deleted. */
export async function readUserDocument(users: Database, name: string): Promise<DocumentRevision | undefined> {
  await users.readable(userDocumentIdPrefix + name);
  const outcome = users.read(userDocumentIdPrefix + name);
  return outcome.kind === 'found' ? outcome.document : undefined;
}

/** Gives a new code, and the local document to store for it. */
export function newResetCode(user: DocumentRevision, expires: string) {
  const name = user.id.slice(userDocumentIdPrefix.length);
  const code = `${Buffer.from(name).toString('hex')}.${randomBytes(16).toString('hex')}`;
  const body = Buffer.from(JSON.stringify({ expires, hash: hashOf(code, user) }));
  return { code, record: { id: recordIdOf(name), named: undefined, body } };
}

/** The user whose password this code may replace now. */
export async function findUserOfResetCode(
  users: Database,
  code: string,
  nowMs: number,
): Promise<{ readonly name: string; readonly user: DocumentRevision } | undefined> {
  const name = userNameOfResetCode(code);
  if (name === undefined) return undefined;
  const user = await readUserDocument(users, name);
  const record = user && users.readLocal(recordIdOf(name));
  if (user === undefined || record === undefined) return undefined;
  const { expires, hash } = parse(record.body);
  const isValid = nowMs < Date.parse(String(expires)) && equalsInConstantTime(String(hash), hashOf(code, user));
  return isValid ? { name, user } : undefined;
}

function recordIdOf(name: string): string {
  return `_local/tercet-reset/${name}`;
}

/** A code is too long to guess, so a fast hash is enough. */
function hashOf(code: string, { body, revision }: DocumentRevision): string {
  const password = passwordHashFromFields(parse(body))?.derivedKey.toString('hex') ?? revision;
  return createHash('sha256').update(`${code} ${password}`).digest('hex');
}

function parse(body: Uint8Array): JsonObject {
  return JSON.parse(Buffer.from(body).toString());
}
