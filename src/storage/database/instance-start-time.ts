/**
 * Derives CouchDB's `instance_start_time` from the identity of a database, so that clients and nodes notice a database
 * that was created anew. The HTTP layer, live editing and the cutover of a strategy switch call it.
 */

import type { DigestFunction } from '../../core/document/graph/revision.ts';
import type { StrategySwitchHistory } from './model.ts';

/** As many hexadecimal digits as a JavaScript number holds exactly. */
const hexDigits = 12;

/** The identity of a database in the form of CouchDB's `instance_start_time`. Nodes of different releases compare it. */
export function couchInstanceStartTimeOf(identity: string, digest: DigestFunction): string {
  return String(Number.parseInt(digest(Buffer.from(identity)).slice(0, hexDigits), 16));
}

/** The name from which the instance is made. It stays through switches, and changes with the lineage of a forced membership. */
export function identityForInstanceStartTime(identity: string, { past }: StrategySwitchHistory): string {
  const inherited = past?.at(-1)?.instance;
  return inherited === undefined ? identity : identity.replace(/^[^.]*/, inherited);
}
