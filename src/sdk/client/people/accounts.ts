/**
 * Sign-up, change and reset of a password, and deletion of an account, for the HTTP client and the browser device. Each
 * request may be repeated at another node. A repeat of a request that was done is refused, so the password that works
 * afterwards tells what happened.
 */

import { userNameOfResetCode } from '../../../core/calls/reset-code-format.ts';
import { invalidCallError, RequestError, rethrowAfterWrite } from '../client-errors.ts';
import { basicAuthorization } from '../requests/wire.ts';

export interface UserAccountHttpTransport {
  /** The credentials with which the caller signs its requests. They get a new password. */
  readonly credentials?: { readonly name: string; password: string } | undefined;
  /** Reads a document of `_users`, or writes `body` there. `authorization` replaces the caller's credentials and login. */
  request(path: string, authorization: string | undefined, body?: object): Promise<UserDocument>;
  /** As `request`, for a path outside `_users`. */
  post(path: string, authorization: string | undefined, body: object): Promise<unknown>;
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
  const authorization = authorizationWithout(transport, name);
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

/** Gives the name of the user. @param link a code, or a link that has the code behind its `#` */
export async function resetPassword(
  transport: UserAccountHttpTransport,
  link: string,
  password: string,
): Promise<string> {
  const code = String(link).split('#').at(-1)!.trim();
  const name = userNameOfResetCode(code);
  if (name === undefined) throw invalidCallError('This is not a code for a new password.');
  try {
    await transport.post('/_reset_password', authorizationWithout(transport, name), { code, password });
  } catch (error) {
    const mayBeDone = error instanceof RequestError && error.writeOutcome === 'unknown';
    if (!(mayBeDone && (await isPasswordValid(transport, name, password)))) throw error;
  }
  if (transport.credentials?.name === name) transport.credentials.password = password;
  return name;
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

/** A node refuses the credentials of a user who does not exist yet, or who has forgotten the password. */
function authorizationWithout({ credentials }: UserAccountHttpTransport, name: string): '' | undefined {
  return credentials?.name === name ? '' : undefined;
}

function withReason(refusal: RequestError, reason: string): RequestError {
  return Object.assign(refusal, { reason, message: `${refusal.status} ${refusal.error}: ${reason}` });
}

function userDocumentPath(name: string): string {
  return `/${encodeURIComponent(`org.couchdb.user:${name}`)}`;
}
