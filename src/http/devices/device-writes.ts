/**
 * The member `device` of `_bulk_docs`: `{"user":"anna","author":"Anna","merges":{"3-d":{"parents":["2-c","2-b"]}}}`. A merge
 * with `attachments` names the SHA-256 of each. `"ages":{"3-d tea":5000}` says that the device made the revision 3-d of
 * the document `tea` five seconds before it sent the request. `marks` has the marks of revisions under the same names.
 */

import { isLogged } from '../../config/strategies.ts';
import type { Database } from '../../database/database.ts';
import type { EditOutcome, ReplicatedRevision } from '../../database/model.ts';
import {
  deriveRevision,
  digestOf,
  generationOf,
  parseRevision,
  type Revision,
  type RevisionContent,
} from '../../document/graph/revision.ts';
import { derivedTombstone } from '../../document/graph/tree-projection.ts';
import { marksLengthMax } from '../../document/merge/marks.ts';
import { stampedAuthor } from '../../document/stamp.ts';
import { failure } from '../../errors/errors.ts';
import { digest128 } from '../../runtime/digest.ts';
import type { JsonObject } from '../../services/services.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { asObject, member } from '../input/json-guard.ts';
import { requireDeviceUser } from '../request/device-user.ts';

type Merge = Pick<RevisionContent, 'attachmentDigests' | 'parents'>;

export interface SendingDevice {
  readonly user: string | undefined;
  readonly merges: ReadonlyMap<string, Merge>;
  readonly ages: JsonObject;
  readonly marks: JsonObject;
}

const parentsMax = 10_000;
const emptyBody = Buffer.from('{}');

/** @throws TercetError `bad_request`, `unauthorized` */
export function parseDevice(exchange: Exchange, value: unknown): SendingDevice | undefined {
  if (value === undefined) return undefined;
  const device = asObject(value, '`device` must be an object.');
  requireDeviceUser(exchange, member(device, 'user'));
  const author = member(device, 'author');
  const merges = Object.entries(asObject(member(device, 'merges') ?? {}, '`merges` must be an object.'));
  return {
    user: exchange.principal.name ?? (typeof author === 'string' ? author : undefined),
    merges: new Map(merges.map(([revision, merge]) => [revision, parseMerge(merge)])),
    ages: asObject(member(device, 'ages') ?? {}, '`ages` must be an object.'),
    marks: asObject(member(device, 'marks') ?? {}, '`marks` must be an object.'),
  };
}

function parseMerge(value: unknown): Merge {
  const { attachments, parents } = asObject(value, 'A merge must be an object.');
  const isRevision = (each: unknown) => typeof each === 'string' && parseRevision(each) !== undefined;
  if (!Array.isArray(parents) || parents.length > parentsMax || !parents.every(isRevision))
    throw failure('bad_request', `The parents of a merge must be a list of at most ${parentsMax} revisions.`);
  const digests = Object.entries(asObject(attachments ?? {}, 'The attachments of a merge must be an object.'));
  return { parents, attachmentDigests: digests as [string, string][] };
}

/** No function judges a revision that is known already. So a reader could end a side by calling it a parent of such a one. */
function provenParents(
  { body, deleted, revision }: ReplicatedRevision,
  merge: Merge | undefined,
): readonly Revision[] | undefined {
  if (merge === undefined || deriveRevision({ ...merge, body, deleted }, digest128) === revision) return merge?.parents;
  throw failure('bad_request', `The revision ${revision} was not made from these parents.`);
}

/** Like `database.insert`. The revisions get a stamp in every strategy, so that a conflict can name its people. */
export async function insertFromDevice(
  { services, startedAtMs, writeOptions }: Exchange,
  database: Database,
  { ages, marks, merges, user }: SendingDevice,
  revisions: readonly ReplicatedRevision[],
): Promise<EditOutcome[]> {
  const node = stampedAuthor({ node: services.node.name, user, isBringer: true });
  // The ages are those at the start of the request, and its body may have taken long.
  const { clock } = services;
  const stamp = { ms: Math.floor(clock.now() - (clock.monotonic() - startedAtMs)), counter: 0, node };
  const rule = services.databases.replication(database.name).settings?.resolver ?? database.resolver();
  const ageOf = ({ deleted, id, revision }: ReplicatedRevision) => {
    const ageMs = member(ages, `${revision} ${id}`);
    // Like a node's deletion, that of a device may win only if it was made under the rule.
    return typeof ageMs === 'number' && (!deleted || rule === 'last-write-wins') ? ageMs : undefined;
  };
  const whole = revisions.map((each) => ({
    ...each,
    stamp,
    ageMs: ageOf(each),
    parents: provenParents(each, merges.get(each.revision)),
    marks: rule === 'last-write-wins' ? undefined : marksFor(each, marks),
  }));
  const failed = await database.insert(whole, writeOptions);
  if (!isLogged(services.databases.replication(database.name))) return failed;
  // The log names one parent of a revision. The other sides end only once their merge has been taken.
  const refused = new Set(failed.map(({ id }) => id));
  const ends = whole.filter(({ id }) => !refused.has(id)).flatMap(endsOfSides);
  return ends.length === 0 ? failed : [...failed, ...(await database.insert(ends, writeOptions))];
}

/** A merge ignores marks that it cannot read, so only their size counts here. */
function marksFor({ id, revision }: ReplicatedRevision, marks: SendingDevice['marks']): string | undefined {
  const text = generationOf(revision) > 1 ? member(marks, `${revision} ${id}`) : undefined;
  return typeof text === 'string' && text.length <= marksLengthMax ? text : undefined;
}

function endsOfSides({ id, parents = [] }: ReplicatedRevision): ReplicatedRevision[] {
  return parents.slice(1).map((side) => {
    const revision = derivedTombstone(side, digest128);
    const path = { start: generationOf(revision), ids: [digestOf(revision), digestOf(side)] };
    return { id, revision, path, deleted: true, attachments: [], body: emptyBody };
  });
}
