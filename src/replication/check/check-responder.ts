/** A replica's side of a comparison: it gives digests, catches up with the others, and repairs itself when it is told to. */

import { compareDocumentIds } from '../../core/check/id-order.ts';
import { type DocumentDigest, digestOfDocumentRange } from '../../core/check/replica-digests.ts';
import { parseRevision } from '../../core/document/graph/revision.ts';
import { failure } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { readCheckRecord } from '../../storage/database/check-record.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { LeafDigestReader } from '../../storage/database/repair/leaf-digests.ts';
import { repairOddLeaves } from '../../storage/database/repair/odd-leaves.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import type { NodeReadinessGate } from '../cluster/readiness/readiness-gate.ts';
import { clusterWideDatabaseIdentityOf } from '../log/catalog/replication-choice.ts';
import type { ReplicationStrategies } from '../services/strategy.ts';
import type { CheckOperation, CheckRequest, CheckRequestOf, CheckResponseOf } from './check-messages.ts';

export interface CheckResponderContext {
  readonly databases: Databases;
  readonly strategies: ReplicationStrategies;
  readonly readiness: Pick<NodeReadinessGate, 'requireReadable'>;
  /** Waits until this node has applied the cluster's log. Resolves with false if no leader confirms that. */
  readonly catchUpCatalog: () => Promise<boolean>;
  /** Fetches all that these peers have of a database now. Resolves with false if something may be missing. */
  readonly catchUp: (database: string, peers: readonly string[]) => Promise<boolean>;
  /** Fetches a database that a log writes anew from another member. @throws TercetError */
  readonly refetch: (database: string, from: string) => Promise<void>;
  readonly signal: AbortSignal;
}

const headsPerPage = 4_096;
const documentsPerRange = 64;
/** Replicas have different numbers of tombstones, and yet each should reach the bounds that another one has chosen. */
const headsPerFollowedPage = 2 * headsPerPage;

/** @throws TercetError */
export async function respondToCheckRequest(
  context: CheckResponderContext,
  request: Exclude<CheckRequest, { op: 'record' }>,
): Promise<CheckResponseOf<CheckOperation>> {
  const database = await findReplica(context, request);
  switch (request.op) {
    case 'ranges':
      return digestRanges(database, request);
    case 'list':
      return LeafDigestReader.use(database, (reader) => reader.page(request, headsPerPage));
    case 'inspect':
      return LeafDigestReader.use(database, async (reader) => {
        const copies = [];
        for (const { elsewhere, id } of request.documents) copies.push(await reader.inspect(id, elsewhere));
        return { group: database.incarnation, madeAtMs: madeAtMsIfUnchecked(context.databases, database), copies };
      });
    case 'catch_up':
      return { hasCaughtUp: await context.catchUp(database.name, request.peers) };
    case 'leaf':
      return readStoredLeaf(database, request);
    case 'repair':
      await repair(context, database, request);
      return {};
  }
}

async function findReplica(context: CheckResponderContext, { database, identity }: CheckRequest): Promise<Database> {
  const { databases, readiness } = context;
  const isHere = () => databases.has(database) && clusterWideDatabaseIdentityOf(databases, database) === identity;
  if (!isHere()) await context.catchUpCatalog();
  if (!isHere()) throw failure('service_unavailable', 'It does not have this database at present.');
  readiness.requireReadable(database);
  return databases.get(database);
}

function madeAtMsIfUnchecked(databases: Databases, { name }: Database): number | undefined {
  const [madeAtMs = 0, { equal_at: equalAt }] = [databases.madeAtMs(name), readCheckRecord(databases)];
  return madeAtMs > (equalAt === undefined ? 0 : Date.parse(equalAt)) ? madeAtMs : undefined;
}

async function digestRanges(
  database: Database,
  { after, bounds: given }: CheckRequestOf<'ranges'>,
): Promise<CheckResponseOf<'ranges'>> {
  const { cutAt, documents } = await LeafDigestReader.use(database, (reader) =>
    reader.page({ after, through: given?.at(-1) ?? undefined }, given ? headsPerFollowedPage : headsPerPage),
  );
  const bounds = given ?? [...innerBoundsOf(documents), cutAt ?? null];
  let start = 0;
  const digests = bounds.map((bound) => {
    if (cutAt !== undefined && (bound === null || compareDocumentIds(bound, cutAt) > 0)) return null;
    const from = start;
    while (start < documents.length && (bound === null || compareDocumentIds(documents[start]!.id, bound) <= 0))
      start++;
    return digestOfDocumentRange(documents.slice(from, start), sha256Digest128);
  });
  const { incarnation: group, isLogged: logged } = database;
  return { group, logged, documents: documents.length, bounds: given ? [] : bounds, digests };
}

function innerBoundsOf(documents: readonly DocumentDigest[]): readonly string[] {
  return documents.slice(0, -1).flatMap(({ id }, at) => ((at + 1) % documentsPerRange === 0 ? id : []));
}

function readStoredLeaf(database: Database, { id, revision: text }: CheckRequestOf<'leaf'>): CheckResponseOf<'leaf'> {
  const revision = parseRevision(text);
  const read = revision && readUnlessDamaged(() => database.read(id, { revision }));
  if (read?.kind !== 'found') return {};
  const { attachments, body } = read.document;
  return { base64: Buffer.from(body).toString('base64'), attachments: attachments.map(({ name }) => name) };
}

async function repair(
  { databases, refetch, signal, strategies }: CheckResponderContext,
  database: Database,
  { documents, from }: CheckRequestOf<'repair'>,
): Promise<void> {
  const { copies } = strategies[databases.replication(database.name).strategy];
  if (database.isLogged || copies === undefined) return refetch(database.name, from[0]!);
  await repairOddLeaves(database, documents, (ids) => copies(database, ids, signal, from));
}
