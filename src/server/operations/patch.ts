/** The operation `patch`: checks a caller's patch of one document, and gives it to the database (database/writing/patch-queue.ts). */

import { limits } from '../../core/config/config.ts';
import { usesLogReplication, usesPullReplication } from '../../core/config/strategies.ts';
import { checkDocumentId } from '../../core/document/document.ts';
import { parseRevision } from '../../core/document/graph/revision.ts';
import { canonicalStoredJson } from '../../core/document/json/canonical-json.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { applyPatch, type ParsedPatch, parsePatch } from '../../core/document/patch.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { Database } from '../../storage/database/database.ts';
import { asBuffer } from '../../storage/database/storage/records.ts';
import type { Caller } from './caller.ts';
import { authorizeDocumentWrite } from './document-access.ts';
import { idempotencyKeyOf } from './idempotency.ts';
import { followedWriteOf } from './idempotent-writes.ts';
import { parseIncomingDocument, refuseLoneSurrogates } from './incoming-document.ts';
import { canonicalizeLargeDocument } from './large-documents.ts';
import type { WrittenDocument } from './write.ts';

/**
 * Runs at a node that decides on the database's writes: it forwards nothing.
 * @throws TercetError `bad_request`, `not_found`, `wrong_type`, and those of any write
 */
export async function patchDocument(
  caller: Caller,
  database: Database,
  { id, patch }: { readonly id: string; readonly patch: unknown },
): Promise<WrittenDocument> {
  const { isRetry, principal: author, services, writeOptions } = caller;
  authorizeDocumentWrite(caller, database, checkDocumentId(id, limits.documentIdBytesMax));
  if (id.startsWith('_') || database.name.startsWith('_'))
    throw failure(
      'bad_request',
      'Design documents, local documents and system databases take no patch. Write the whole document.',
    );
  if (writeOptions.coordinator === 'client') throw failure('bad_request', 'A patch needs a node that coordinates.');
  const changes = parsePatch(patch, ['after', 'remember_key']);
  const { after, remember_key, ...named } = patch as JsonObject;
  const replication = services.databases.replication(database.name);
  const remembersKey = caller.idempotencyKey !== undefined && remember_key !== false;
  if (remembersKey && !usesLogReplication(replication))
    throw failure(
      'bad_request',
      `A patch with a key of the program needs a single-leader database, not a ${replication.strategy} one. ` +
        'Over HTTP, you may send "remember_key": false instead, and retry=true with each repeat.',
    );
  if (database.leaderless !== undefined) await fetchByReadQuorum(caller, database, id);
  else if (isRetry && usesPullReplication(replication))
    await services.sessions?.fetchRevisionsOf(database, [{ id, base: undefined }]);
  const revision = await database.patch(
    {
      id,
      author,
      isOutsideApp: !caller.namesApp,
      key: await keyOfPatch(caller, { id, ...named }),
      isRetry,
      remembersKey,
      after: typeof after === 'string' ? parseRevision(after) : undefined,
      follows: followedWriteOf(caller),
      change: (body) => patchedBody(caller, { id, body }, changes),
    },
    writeOptions,
  );
  return { id, revision };
}

/** Equal patches without an idempotency key count twice, also on two nodes. So do different patches with one key. */
async function keyOfPatch(caller: Caller, request: JsonObject): Promise<string> {
  const text = (await canonicalizeLargeDocument(caller, request)) ?? Buffer.from(canonicalStoredJson(request));
  if (text instanceof TercetError) throw text;
  return sha256Digest128(Buffer.from(idempotencyKeyOf(caller) ?? caller.newId()), text);
}

async function patchedBody(
  caller: Caller,
  { body, id }: { readonly id: string; readonly body: Uint8Array },
  changes: ParsedPatch,
): Promise<Uint8Array> {
  caller.mustHaveClient();
  const before = await caller.parseDocuments(asBuffer(body));
  const value = applyPatch(before as JsonObject, changes);
  const parsed = parseIncomingDocument(caller, value, await canonicalizeLargeDocument(caller, value, true));
  refuseLoneSurrogates({ id, parsed });
  return parsed.body;
}

/** A patch builds on the revision that a read would give. @throws TercetError `consistency_unavailable` */
async function fetchByReadQuorum({ services, writeOptions }: Caller, database: Database, id: string): Promise<void> {
  const answer = await services.leaderless?.read(database.name, id, writeOptions.quorum ?? {});
  const leaves = [...(answer?.reader?.openRevisions(id, 'all') ?? [])];
  if (leaves.length === 0) return;
  const wanted = new Map([[id, leaves.flatMap((leaf) => (leaf.kind === 'found' ? leaf.document.revision : []))]]);
  await services.roamingClients?.fetchMissing(database, wanted);
  if (database.revisionsDifference(wanted).size > 0)
    throw failure(
      'consistency_unavailable',
      'This replica could not fetch the newest revision of the document. Try again.',
    );
}
