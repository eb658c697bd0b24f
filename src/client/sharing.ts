/** The requests of shared databases, for the client and the device. Each may be repeated at another node. */

import { hasStatus, RequestError, refusal } from './client-errors.ts';
import { callTakes } from './options.ts';
import { databasePath } from './paths.ts';
import { randomHex } from './random-names.ts';
import { sha256Hex } from './sha256.ts';
import type { Call } from './shapes.ts';
import type {
  HeldRight,
  Invitation,
  InviteOptions,
  NewInvitation,
  People,
  Right,
  SharedDatabase,
} from './sharing-shapes.ts';

/** Sends a request as the person, and gives the JSON of the answer. */
export type Ask = <Answer>(method: string, path: string, call: Call, body?: object) => Promise<Answer>;

/** The answer of `GET /_shared`. */
export interface SharedList {
  /** Whether the leader has confirmed it. */
  readonly current: boolean;
  /** Only of a current list. The next request names it. */
  readonly mark?: string;
  /** The cluster has gone back behind the mark of the request, so a missing database need not have been taken away. */
  readonly rewound?: true;
  readonly templates: readonly string[];
  readonly databases: readonly SharedDatabase[];
}

export async function invite(ask: Ask, database: string, options: InviteOptions): Promise<NewInvitation> {
  callTakes(options, 'right days uses');
  // The node refuses terms that it does not know. A misspelt `right` would otherwise let the guest write.
  const { deadlineMs, signal, right: wanted = 'write', ...more } = options;
  const terms = { right: wanted, ...more };
  const secret = randomHex();
  const path = `${databasePath(database)}/_invitations/${sha256Hex(new TextEncoder().encode(secret))}`;
  const { expires, id, right, uses } = await ask<Invitation>('PUT', path, { deadlineMs, signal }, terms);
  return { code: `${database}.${secret}`, id, right, uses, expires };
}

export async function withdraw(ask: Ask, database: string, id: string, call: Call): Promise<void> {
  callTakes(call);
  if (!/^[\da-f]{64}$/.test(id)) throw refusal('withdraw needs the `id` of an invitation.');
  await ask('DELETE', `${databasePath(database)}/_invitations/${id}`, call);
}

/** @param code may be a whole link that has the code behind its `#` */
export async function join(ask: Ask, code: string, call: Call): Promise<{ name: string; right: HeldRight }> {
  callTakes(call);
  const [, name, secret] = /^([a-z][\w-]*)\.([\da-f]{32})$/.exec(String(code).split('#').at(-1)!.trim()) ?? [];
  if (!name) throw refusal('This is not the code of an invitation.');
  const { right } = await ask<{ right: HeldRight }>('POST', `/${name}/_join`, call, { secret });
  return { name, right };
}

export async function people(ask: Ask, database: string, call: Call): Promise<People> {
  callTakes(call);
  return ask('GET', `${databasePath(database)}/_people`, call);
}

export async function setRight(
  ask: Ask,
  database: string,
  change: { readonly person: string; readonly right: Right | 'none' },
  call: Call,
): Promise<void> {
  callTakes(call);
  const { person, right } = change;
  // A URL would read dots as steps to other endpoints.
  if (typeof person !== 'string' || /^\.{0,2}$/.test(person)) throw refusal("setRight needs a person's name.");
  await ask('PUT', `${databasePath(database)}/_people/${encodeURIComponent(person)}`, call, { right }).catch(
    (error) => {
      // An attempt whose answer got lost may have removed the person.
      if (right !== 'none' || !hasStatus(error, 404) || error.writeOutcome !== 'unknown') throw error;
    },
  );
}

/** The name of the person whom the nodes see. @throws RequestError 401 */
export async function ownName(ask: Ask, call: Call): Promise<string> {
  const { userCtx } = await ask<{ userCtx: { name: string | null } }>('GET', '/_session', call);
  return signedIn(userCtx.name ?? undefined);
}

/** @throws RequestError 401 */
export function signedIn(user: string | undefined): string {
  if (user === undefined) throw new RequestError(401, 'unauthorized', 'Nobody is signed in.', 'did_not_happen');
  return user;
}

export function unless(status: number): (error: unknown) => void {
  return (error) => {
    if (!hasStatus(error, status)) throw error;
  };
}
