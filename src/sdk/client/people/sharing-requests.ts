/** The HTTP requests by which the client library and the browser device invite, join and set rights in a database. */

import { hasHttpStatus, invalidCallError, RequestError } from '../client-errors.ts';
import { sha256Hex } from '../ids/sha256.ts';
import { checkCallOptions } from '../input/options.ts';
import { clientDatabaseUrlPath } from '../requests/url-paths.ts';
import type { Call } from '../types/client-types.ts';
import type {
  HeldRight,
  Invitation,
  InviteOptions,
  NewInvitation,
  People,
  Right,
  SharedDatabase,
} from '../types/sharing-types.ts';
import { randomSecretHex } from './secrets.ts';

/** Sends a request as the person, and gives the JSON of the answer. */
export type JsonRequester = <Answer>(method: string, path: string, call: Call, body?: object) => Promise<Answer>;

/** The answer of `GET /_shared`. */
export interface SharedDatabasesResponse {
  /** Whether the leader has confirmed it. */
  readonly current: boolean;
  /** The position of a current list, which the next request names. The key is part of the HTTP API. */
  readonly mark?: string;
  /** The cluster has gone back behind the position of the request, so a missing database need not have been taken away. */
  readonly rewound?: true;
  /** Goes with the position, from a node without peers. */
  readonly run?: string;
  /** Whether a server admin has deleted the database that `?missing=` names. Undefined: a node before 0.6.0 may have deleted it. */
  readonly deleted_by_admin?: boolean;
  readonly templates: readonly string[];
  readonly databases: readonly SharedDatabase[];
}

export async function requestCreateInvitation(
  request: JsonRequester,
  database: string,
  options: InviteOptions,
): Promise<NewInvitation> {
  checkCallOptions(options, 'right days uses');
  // The node refuses terms that it does not know. A misspelt `right` would otherwise let the guest write.
  const { deadlineMs, signal, right: wanted = 'write', ...more } = options;
  const terms = { right: wanted, ...more };
  const secret = randomSecretHex();
  const path = `${clientDatabaseUrlPath(database)}/_invitations/${sha256Hex(new TextEncoder().encode(secret))}`;
  const { expires, id, right, uses } = await request<Invitation>('PUT', path, { deadlineMs, signal }, terms);
  return { code: `${database}.${secret}`, id, right, uses, expires };
}

export async function requestInvitationRemoval(
  request: JsonRequester,
  database: string,
  id: string,
  call: Call,
): Promise<void> {
  checkCallOptions(call);
  if (!/^[\da-f]{64}$/.test(id)) throw invalidCallError('withdraw needs the `id` of an invitation.');
  await request('DELETE', `${clientDatabaseUrlPath(database)}/_invitations/${id}`, call);
}

/** @param code may be a whole link that has the code behind its `#` */
export async function redeemInvitation(
  request: JsonRequester,
  code: string,
  call: Call,
): Promise<{ name: string; right: HeldRight }> {
  checkCallOptions(call);
  const [, name, secret] = /^([a-z][\w-]*)\.([\da-f]{32})$/.exec(String(code).split('#').at(-1)!.trim()) ?? [];
  if (!name) throw invalidCallError('This is not the code of an invitation.');
  const { right } = await request<{ right: HeldRight }>('POST', `/${name}/_join`, call, { secret });
  return { name, right };
}

export async function fetchDatabaseMembers(request: JsonRequester, database: string, call: Call): Promise<People> {
  checkCallOptions(call);
  return request('GET', `${clientDatabaseUrlPath(database)}/_people`, call);
}

export async function requestAccessRightChange(
  request: JsonRequester,
  database: string,
  change: { readonly person: string; readonly right: Right | 'none' },
  call: Call,
): Promise<void> {
  checkCallOptions(call);
  const { person, right } = change;
  // A URL would read dots as steps to other endpoints.
  if (typeof person !== 'string' || /^\.{0,2}$/.test(person)) throw invalidCallError("setRight needs a person's name.");
  await request('PUT', `${clientDatabaseUrlPath(database)}/_people/${encodeURIComponent(person)}`, call, {
    right,
  }).catch((error) => {
    // An attempt whose answer got lost may have removed the person.
    if (right !== 'none' || !hasHttpStatus(error, 404) || error.writeOutcome !== 'unknown') throw error;
  });
}

/** The limit is `sharedTitleCharactersMax` of the nodes. @throws RequestError 400 */
export function checkDatabaseTitle(title: string): void {
  if (typeof title !== 'string' || !/^.{0,200}$/su.test(title))
    throw invalidCallError('A title is a text of at most 200 characters.');
}

export async function requestTitleChange(
  request: JsonRequester,
  database: string,
  title: string,
  call: Call,
): Promise<void> {
  checkCallOptions(call);
  checkDatabaseTitle(title);
  await request('PUT', `${clientDatabaseUrlPath(database)}/_title`, call, { title }).catch((error) => {
    // An earlier release takes the path for a document's.
    throw error?.error === 'illegal_docid' ? invalidCallError('Titles need nodes of Tercet 0.5.0.') : error;
  });
}

/** The name of the person whom the nodes see. @throws RequestError 401 */
export async function fetchOwnUserName(request: JsonRequester, call: Call): Promise<string> {
  const { userCtx } = await request<{ userCtx: { name: string | null } }>('GET', '/_session', call);
  return requireSignedInUser(userCtx.name ?? undefined);
}

/** @throws RequestError 401 */
export function requireSignedInUser(user: string | undefined): string {
  if (user === undefined) throw new RequestError(401, 'unauthorized', 'Nobody is signed in.', 'did_not_happen');
  return user;
}

export function catchHandlerForStatus(status: number): (error: unknown) => void {
  return (error) => {
    if (!hasHttpStatus(error, status)) throw error;
  };
}
