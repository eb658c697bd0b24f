import type { Digest } from '../document/graph/revision.ts';

/** As many hexadecimal digits as a JavaScript number holds exactly. */
const hexDigits = 12;

/** The identity of a database in the form of CouchDB's `instance_start_time`. Nodes of different releases compare it. */
export function instanceOf(identity: string, digest: Digest): string {
  return String(Number.parseInt(digest(Buffer.from(identity)).slice(0, hexDigits), 16));
}
