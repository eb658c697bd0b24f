/**
 * Stores the revisions that an offline device pushes, with their authors, times and merge parents. The handler of
 * `_bulk_docs` calls it for a request with a `device` field:
 *
 *     {"user":"anna","author":"Anna","merges":{"3-d":{"parents":["2-c","2-b"]}},"ages":{"3-d tea":5000}}
 *
 * A merge with `attachments` names the SHA-256 of each, and a person's resolution has the `key` of its id. The device made the revision 3-d of the document `tea` five
 * seconds before it sent the request. The key `marks` of this format has the field versions, named like the ages.
 * With `"fields":true` the device says that it knows the setting of this name. `instance` names the database from which it has
 * last pulled. A delta brings its own age and field versions (pushed-deltas.ts). For the tombstone of one side of a conflict,
 * `leaves` has the leaves on which it relies, also named like the ages.
 */

import { usesLogReplication } from '../../core/config/strategies.ts';
import {
  deriveRevisionId,
  formatRevisionId,
  generationOf,
  parseRevision,
  type RevisionDigestInput,
  type RevisionId,
  revisionDigestOf,
} from '../../core/document/graph/revision.ts';
import { emptyRevisionGraph, findRevisionGraphNode } from '../../core/document/graph/revision-graph.ts';
import { derivedTombstoneIdOf } from '../../core/document/graph/tree-projection.ts';
import { clockSkewMsMax, encodeHlcStampAuthor } from '../../core/document/hlc-stamp.ts';
import { checkedIfOfCreation } from '../../core/document/merge/creation-links.ts';
import { revisionDigestUnderRules, wasMadeUnderFieldRules } from '../../core/document/merge/field-rule-flags.ts';
import { fieldVersionsLengthMax } from '../../core/document/merge/field-versions.ts';
import { yjsTextHistoryKey } from '../../core/document/text/text-authorship.ts';
import { failure } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { reliedOnRevisionsMax } from '../../storage/database/admission/ends-of-sides.ts';
import type { Database } from '../../storage/database/database.ts';
import type { EditOutcome, ReplicatedRevision } from '../../storage/database/model.ts';
import { purgeNames } from '../../storage/database/writing/purge-fence.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { databaseInstanceStartTime } from '../http/request/database-instance.ts';
import { requireSignedInAsDeviceUser } from '../http/request/device-user.ts';
import { ownJsonField, requireJsonObject } from '../operations/json-arguments.ts';
import { findDocumentsWithUnruledMerges } from './unruled-merges.ts';

type Merge = Pick<RevisionDigestInput, 'attachmentDigests' | 'idempotencyKey' | 'parents'>;

export interface DeviceUploadMetadata {
  readonly user: string | undefined;
  readonly merges: ReadonlyMap<string, Merge>;
  /** The age and the field versions that were sent for a revision and an id, unchecked. */
  readonly factsOf: (key: string) => { readonly age: unknown; readonly marks: unknown };
  /** @throws TercetError `bad_request` */
  readonly leavesOf: (key: string) => readonly RevisionId[];
  readonly knowsFields: boolean;
}

const parentsMax = 10_000;
const unruledMerge =
  'This device has merged two changes of a counter without knowing the rule for it, and one would be lost. Update the app, and make the edit again.';
const purgedText = 'The text was purged, and this edit has its old words. Copy the new words, and dismiss the edit.';
/** Yjs writes the length of a name before it. */
const encodedHistoryKey = String.fromCharCode(yjsTextHistoryKey.length) + yjsTextHistoryKey;
const emptyBody = Buffer.from('{}');

/** @throws TercetError `bad_request`, `unauthorized`, `precondition_failed` */
export function parseDeviceUploadMetadata(
  exchange: HttpExchange,
  database: Database,
  value: unknown,
): DeviceUploadMetadata | undefined {
  if (value === undefined) return undefined;
  const device = requireJsonObject(value, '`device` must be an object.');
  requireSignedInAsDeviceUser(exchange, ownJsonField(device, 'user'));
  const instance = ownJsonField(device, 'instance');
  // Only a pull tells the device whether its counters would be added to a copy of themselves (former-tallies.ts).
  if (instance !== undefined && database.fieldRules() && instance !== databaseInstanceStartTime(exchange, database))
    throw failure('precondition_failed', 'The database was created again. The device has to pull before it pushes.');
  const author = ownJsonField(device, 'author');
  const merges = Object.entries(requireJsonObject(ownJsonField(device, 'merges') ?? {}, '`merges` must be an object.'));
  const ages = requireJsonObject(ownJsonField(device, 'ages') ?? {}, '`ages` must be an object.');
  const fieldVersions = requireJsonObject(ownJsonField(device, 'marks') ?? {}, '`marks` must be an object.');
  const leaves = requireJsonObject(ownJsonField(device, 'leaves') ?? {}, '`leaves` must be an object.');
  return {
    user: exchange.principal.name ?? (typeof author === 'string' ? author : undefined),
    merges: new Map(merges.map(([revision, merge]) => [revision, parseMerge(merge)])),
    factsOf: (key) => ({ age: ownJsonField(ages, key), marks: ownJsonField(fieldVersions, key) }),
    leavesOf: (key) => parseLeaves(ownJsonField(leaves, key) ?? []),
    knowsFields: ownJsonField(device, 'fields') === true,
  };
}

function isRevision(value: unknown): value is RevisionId {
  return typeof value === 'string' && parseRevision(value) !== undefined;
}

function parseLeaves(value: unknown): readonly RevisionId[] {
  const leaves = Array.isArray(value) ? value.slice(0, reliedOnRevisionsMax) : undefined;
  if (leaves?.every(isRevision)) return leaves;
  throw failure('bad_request', 'The leaves of a tombstone must be a list of revisions.');
}

function parseMerge(value: unknown): Merge {
  const { attachments, key, parents } = requireJsonObject(value, 'A merge must be an object.');
  // A line break in a key could make the bytes of another revision.
  if (key !== undefined && !(typeof key === 'string' && /^\w{1,64}$/.test(key)))
    throw failure('bad_request', 'The key of a merge must have 1 to 64 letters or digits.');
  if (!Array.isArray(parents) || parents.length > parentsMax || !parents.every(isRevision))
    throw failure('bad_request', `The parents of a merge must be a list of at most ${parentsMax} revisions.`);
  const digests = Object.entries(requireJsonObject(attachments ?? {}, 'The attachments of a merge must be an object.'));
  return { parents, idempotencyKey: key, attachmentDigests: digests as [string, string][] };
}

/** No validation function checks a known revision. So a reader could end a side by naming it as the parent of one. */
function provenParents(
  { body, deleted, revision }: ReplicatedRevision,
  merge: Merge | undefined,
): readonly RevisionId[] | undefined {
  if (merge === undefined) return undefined;
  // The device may know of other rules than this node. The flag is the same for all rules.
  const digest = revisionDigestUnderRules(sha256Digest128, wasMadeUnderFieldRules(revision) ? {} : undefined);
  if (deriveRevisionId({ ...merge, body, deleted }, digest) === revision) return merge.parents;
  throw failure('bad_request', `The revision ${revision} was not made from these parents.`);
}

/** Like `database.insert`. The revisions get a stamp in every strategy, so that a conflict can name its people. */
export async function insertDeviceRevisions(
  { services, startedAtMs, tenant, writeOptions }: HttpExchange,
  database: Database,
  { factsOf, knowsFields, leavesOf, merges, user }: DeviceUploadMetadata,
  revisions: readonly ReplicatedRevision[],
): Promise<EditOutcome[]> {
  const node = encodeHlcStampAuthor({ node: services.node.name, user, isArrivalTime: true });
  // The ages are those at the start of the request, and its body may have taken long.
  const { clock } = services;
  const stamp = { ms: Math.floor(clock.now() - (clock.monotonic() - startedAtMs)), counter: 0, node };
  const rule = database.resolver();
  const withOrigin = (each: ReplicatedRevision): ReplicatedRevision => {
    const key = `${each.revision} ${each.id}`;
    const { age, marks: fieldVersions } = factsOf(key);
    const ageMs = typeof age === 'number' ? age : undefined;
    return {
      ...each,
      stamp,
      from: { user: each.from?.user, madeMs: ageMs === undefined ? undefined : stamp.ms - ageMs },
      // Like a node's deletion, that of a device may win only if it was made under the rule.
      ageMs: !each.deleted || rule === 'last-write-wins' ? ageMs : undefined,
      parents: provenParents(each, merges.get(each.revision)),
      reliesOn: each.deleted
        ? withoutPurged(database, each.id, [...leavesOf(key), ...(each.reliesOn ?? [])])
        : undefined,
      marks: rule === 'last-write-wins' ? undefined : fieldVersionsFor(each, fieldVersions),
    };
  };
  const stamped = revisions.map(withOrigin).filter((each) => !wasPurgedSince(database, each));
  const unruled = await findDocumentsWithUnruledMerges(database, stamped, { knowsFields, tenant });
  const purged = new Set(stamped.filter((each) => continuesPurgedText(database, each)).map(({ id }) => id));
  const taken = stamped.filter(({ id }) => !unruled.has(id) && !purged.has(id));
  const failed = await database.insert(taken, writeOptions);
  for (const id of unruled) failed.push({ kind: 'failed', id, error: failure('forbidden', unruledMerge) });
  for (const id of purged) failed.push({ kind: 'failed', id, error: failure('forbidden', purgedText) });
  if (!usesLogReplication(services.databases.replication(database.name))) return failed;
  // The log names one parent of a revision. The other sides end only once their merge has been taken.
  const refused = new Set(failed.map(({ id, revision = '' }) => `${revision} ${id}`));
  const written = stamped.filter(({ id, revision }) => !refused.has(` ${id}`) && !refused.has(`${revision} ${id}`));
  const tombstones = written.flatMap(tombstonesForMergedSides);
  return tombstones.length === 0 ? failed : [...failed, ...(await database.insert(tombstones, writeOptions))];
}

/**
 * A device sends its last edits again after a broken connection. It forgets a purged one at its next pull, but would keep a refused
 * one. So the revision counts as taken, unless the difference of the clocks may hide that it is a new write.
 */
function wasPurgedSince(database: Database, { from, id, revision }: ReplicatedRevision): boolean {
  const latestMs = (from?.madeMs ?? Number.POSITIVE_INFINITY) + clockSkewMsMax;
  return database.purgeFencesOf(id).some((fence) => latestMs < fence.timeMs && purgeNames(fence, revision));
}

/** Each revision of a shared text has all words that were ever typed into it, so one key in an open editor would undo the purge. */
function continuesPurgedText(database: Database, { body, id, path }: ReplicatedRevision): boolean {
  const fences = database.purgeFencesOf(id);
  if (fences.length === 0) return false;
  const purged = new Set(fences.flatMap(({ ancestors, revisions }) => [...revisions, ...ancestors]));
  const graph = database.preview((batch) => batch.head(id)?.graph) ?? emptyRevisionGraph;
  const isGone = (revision: RevisionId) => purged.has(revision) && !findRevisionGraphNode(graph, revision);
  const ancestors = path.ids.map((digest, back) => formatRevisionId(path.start - back, digest)).slice(1);
  return ancestors.some(isGone) && comesFromEditor(body);
}

/** Under the rule `text`, a form's field has a state too. An editor leaves a history, or has only shapes. Opening the state would need a thread. */
function comesFromEditor(body: Uint8Array): boolean {
  const { text, yjs } = JSON.parse(new TextDecoder().decode(body));
  return typeof yjs === 'string' && (text === '' || Buffer.from(yjs, 'base64').includes(encodedHistoryKey));
}

/** If the end of a side were refused, the device would send that side, with the content that was purged. */
function withoutPurged(database: Database, id: string, leaves: readonly RevisionId[]): readonly RevisionId[] {
  return leaves.filter((leaf) => !database.purgeFencesOf(id).some((fence) => purgeNames(fence, leaf)));
}

/** A merge ignores field versions that it cannot read, so only their size counts here. */
function fieldVersionsFor({ revision }: ReplicatedRevision, sent: unknown): string | undefined {
  const text = typeof sent === 'string' && sent.length <= fieldVersionsLengthMax ? sent : undefined;
  return checkedIfOfCreation(revision, text, sha256Digest128);
}

function tombstonesForMergedSides({ id, parents = [] }: ReplicatedRevision): ReplicatedRevision[] {
  return parents.slice(1).map((side) => {
    const revision = derivedTombstoneIdOf(side, sha256Digest128);
    const path = { start: generationOf(revision), ids: [revisionDigestOf(revision), revisionDigestOf(side)] };
    return { id, revision, path, deleted: true, attachments: [], body: emptyBody };
  });
}
