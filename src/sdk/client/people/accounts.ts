/**
 * Sign-up, change of password and deletion of an account in `_users`, for the HTTP client and the browser device. Each
 * request may be repeated at another node. A repeat of a request that was done is refused, so the password that works
 * afterwards tells what happened.
 */

import { RequestError, rethrowAfterWrite } from '../client-errors.ts';
import { basicAuthorization } from '../requests/wire.ts';

export interface UserAccountHttpTransport {
  /** The credentials with which the caller signs its requests. They get a new password. */
  readonly credentials?: { readonly name: string; password: string } | undefined;
  /** Reads a document of `_users`, or writes `body` there. `authorization` replaces the caller's credentials and cookie. */
  request(path: string, authorization: string | undefined, body?: object): Promise<UserDocument>;
}

interface UserDocument {
  readonly _rev: string;
  readonly _conflicts?: readonly string[];
}

export async function createAccount(
  transport: UserAccountHttpTransport,
  name: string,
  password: string,
): Promise<void> {
  // A node refuses the credentials of a user who does not exist yet.
  const authorization = transport.credentials?.name === name ? '' : undefined;
  try {
    await transport.request(userDocumentPath(name), authorization, { type: 'user', name, password, roles: [] });
  } catch (failure) {
    if (!(failure instanceof RequestError)) throw failure;
    const { reason, status, writeOutcome } = failure;
    if (writeOutcome === 'unknown' && (await isPasswordValid(transport, name, password))) return;
    if (status === 409) throw withReason(failure, `The name "${name}" is taken.`);
    const advice = 'Only admins create users, unless the nodes run with `--sign-up on`.';
    throw status === 401 || status === 404 ? withReason(failure, `${reason} (${advice})`) : failure;
  }
}

export async function changePassword(
  transport: UserAccountHttpTransport,
  name: string,
  { password, newPassword }: { readonly password: string; readonly newPassword: string },
): Promise<void> {
  // A document without a password would keep the old one.
  const change = ({ _conflicts, ...user }: UserDocument) => [{ ...user, password: newPassword ?? '' }];
  await updateUserDocument(transport, { name, password }, change, () => isPasswordValid(transport, name, newPassword));
  if (transport.credentials?.name === name) transport.credentials.password = newPassword;
}

export function deleteAccount(transport: UserAccountHttpTransport, name: string, password: string): Promise<void> {
  const isDone = async () => !(await isPasswordValid(transport, name, password));
  // A losing side would become the account, with a password that somebody else may know.
  const change = ({ _conflicts = [], _rev }: UserDocument) =>
    [..._conflicts, _rev].map((side) => ({ _rev: side, _deleted: true }));
  return updateUserDocument(transport, { name, password }, change, isDone);
}

async function updateUserDocument(
  transport: UserAccountHttpTransport,
  { name, password }: { readonly name: string; readonly password: string },
  change: (user: UserDocument) => readonly object[],
  isDone: () => Promise<boolean>,
): Promise<void> {
  const request = (body?: object) =>
    transport.request(
      userDocumentPath(name) + (body ? '' : '?conflicts=true'),
      basicAuthorization(name, password),
      body,
    );
  const bodies = change(await request());
  try {
    // Only a node that demands `old_password` gets it, because CouchDB would store it.
    for (const body of bodies)
      await request(body).catch((error) =>
        error?.status === 403 ? request({ ...body, old_password: password }) : Promise.reject(error),
      );
  } catch (error) {
    if (!(error instanceof RequestError && error.writeOutcome === 'unknown' && (await isDone()))) throw error;
  }
}

/** Whether the password opens the account. It is asked after a write with an unknown outcome, which a failure leaves unknown. */
async function isPasswordValid(transport: UserAccountHttpTransport, name: string, password: string): Promise<boolean> {
  try {
    return Boolean(await transport.request(userDocumentPath(name), basicAuthorization(name, password)));
  } catch (error) {
    if (error instanceof RequestError && error.status === 401) return false;
    return rethrowAfterWrite(error);
  }
}

function withReason(refusal: RequestError, reason: string): RequestError {
  return Object.assign(refusal, { reason, message: `${refusal.status} ${refusal.error}: ${reason}` });
}

function userDocumentPath(name: string): string {
  return `/${encodeURIComponent(`org.couchdb.user:${name}`)}`;
}
