/**
 * `/{db}/_restore`: the way on which `tercet restore` brings documents back. It is for server admins alone.
 *
 * The cluster accepted each of these revisions once. So they enter like copies from another node: without an author, whom a function
 * or a quota could judge, and with the time and the user that they had.
 *
 *     POST {"docs":[…],"origins":[{"stamp":…,"parents":…,"marks":…},…]}     joins revisions, and writes local documents
 *     POST {"docs":[…],"new_edits":true}                                     writes old contents as new revisions
 *
 * The answer lists the refused documents by their place in `docs`. One document may come as `multipart/related`, with its attachments.
 * Behind a proxy that limits the size of requests, long values come in pieces:
 *
 *     PUT  bytes                                          →  {"piece":"9f86…"}
 *     POST {"docs":[…],"contents":{"a.jpg":["9f86…",…]}}     the attachments that `follow` the one document
 *     POST {"pieces":["9f86…",…]}                            the JSON of a request
 *
 * A piece is a content that no revision names, so a compaction removes it later.
 */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import type { BlobReference, DocumentEdit, EditOutcome, ReplicatedRevision } from '../../database/model.ts';
import { isDesignId } from '../../database/writing/turn.ts';
import { stampFrom } from '../../document/stamp.ts';
import { failure, onceBegun, TercetError } from '../../errors/errors.ts';
import { SideBySide } from '../../runtime/side-by-side.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { JsonObject } from '../../services/services.ts';
import {
  admit,
  documentEdit,
  type FollowingContents,
  type IncomingDocument,
  inlineBytes,
  parseIncoming,
  replicatedRevision,
  revisionParameter,
  storeAttachments,
  storedTogetherBytes,
  storeSent,
} from '../documents/document-input.ts';
import { longBody } from '../documents/long-documents.ts';
import { withDocuments } from '../exchange/arriving-documents.ts';
import {
  documentsDepthMax,
  gather,
  parseBody,
  requireJsonType,
  streamBody,
  tooManyDocuments,
} from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { errorRow, sendJson } from '../exchange/respond.ts';
import { asObject, member } from '../input/json-guard.ts';
import { documentHooks } from '../request/gate.ts';
import { applyLocal, parseLocal } from './local-documents.ts';
import { readRelated } from './related-body.ts';

type Write = DocumentEdit | ReplicatedRevision;

export async function restoreDocuments(exchange: Exchange, database: Database): Promise<void> {
  liftLimits(exchange);
  if (exchange.header('content-type')?.toLowerCase().startsWith('multipart/related')) {
    const { admitted, contents } = await readRelated(exchange, database, async (body) => ({
      body,
      incoming: await parse(exchange, asObject(listIn(body, 'docs')[0])),
    }));
    return restoreAll(exchange, database, admitted.body, contents);
  }
  requireJsonType(exchange);
  await withDocuments(exchange, database, 'documents', async (value) => {
    const body = await wholeBody(exchange, database, asObject(value));
    const named = asObject(member(body, 'contents') ?? {});
    const contents = new Map<string, BlobReference>();
    for (const name of Object.keys(named))
      contents.set(name, await storeSent(exchange, database, joined(database, listIn(named, name))));
    await restoreAll(exchange, database, body, contents);
  });
}

export async function storePiece(exchange: Exchange, database: Database): Promise<void> {
  liftLimits(exchange);
  const bytes = streamBody(exchange, exchange.contentLimits.attachmentBytesMax);
  sendJson(exchange, 201, { piece: (await storeSent(exchange, database, bytes)).blob });
}

/** The cluster of the backup may have had higher limits, and a merge may be longer than any write. */
function liftLimits(exchange: Exchange): void {
  const { attachmentBytesMax, documentBytesMax, requestBodyBytesMax } = exchange.services.http.limits;
  exchange.contentLimits = {
    attachmentBytesMax: Math.max(attachmentBytesMax, limits.attachmentBytesMax),
    documentBytesMax: Math.max(documentBytesMax, requestBodyBytesMax),
  };
}

async function wholeBody(exchange: Exchange, database: Database, body: JsonObject): Promise<JsonObject> {
  if (member(body, 'pieces') === undefined) return body;
  const { requestBodyBytesMax } = exchange.services.http.limits;
  const bytes = await gather(exchange, joined(database, listIn(body, 'pieces')), requestBodyBytesMax);
  return asObject(await parseBody(exchange, bytes, { depthMin: documentsDepthMax }));
}

async function* joined(database: Database, pieces: readonly unknown[]): AsyncGenerator<Uint8Array> {
  for (const piece of pieces) {
    if (typeof piece !== 'string' || !/^[0-9a-f]{64}$/.test(piece) || !database.blobs.willBeNamed(piece))
      throw failure('bad_request', 'A piece of the document is not on this node: send all requests to one node.');
    yield* database.readBlob(piece);
  }
}

async function restoreAll(
  exchange: Exchange,
  database: Database,
  body: JsonObject,
  contents: FollowingContents,
): Promise<void> {
  const [documents, origins] = [listIn(body, 'docs'), listIn(body, 'origins')];
  if (documents.length > limits.bulkDocumentsMax) throw tooManyDocuments();
  const isEdit = member(body, 'new_edits') === true;
  const refused: object[] = [];
  const writes = new Array<Write | undefined>(documents.length);

  /** An error that concerns one document does not hold up the others. */
  const refuseAt = (place: number) => (error: unknown) => {
    if (!(error instanceof TercetError) || error.status >= 500) throw error;
    refused.push({ place, ...errorRow(error) });
    return undefined;
  };
  const prepare = async (place: number, incoming: IncomingDocument) => {
    const attachments = await storeAttachments(exchange, database, incoming, contents);
    const write = isEdit
      ? documentEdit(exchange, incoming, incoming.parsed.revision, attachments)
      : withOrigin(replicatedRevision(exchange, incoming, attachments), origins[place]);
    writes[place] = { ...write, author: undefined };
  };
  const preparing = new SideBySide(storedTogetherBytes);
  try {
    for (const [place, value] of documents.entries()) {
      const incoming = await take(exchange, database, value).catch(refuseAt(place));
      if (incoming !== undefined) {
        const bytes = incoming.parsed.attachments.reduce((sum, each) => sum + inlineBytes(exchange, each), 0);
        await preparing.begin(bytes, () => prepare(place, incoming).catch(refuseAt(place)));
      }
      await yieldIfDue(exchange.tenant);
    }
  } finally {
    await preparing.allDone();
  }

  let isBegun = false;
  // A function may forbid the merge of a conflict, so it has to be in force before the sides arrive.
  for (const isDesign of [true, false]) {
    const some = writes.filter((write): write is Write => write !== undefined && isDesignId(write.id) === isDesign);
    if (some.length === 0) continue;
    const outcomes = await writeAll(exchange, database, some).catch((cause: unknown) => {
      throw isBegun ? onceBegun(cause) : cause;
    });
    isBegun = true;
    const errors = new Map(outcomes.flatMap((each) => (each.kind === 'failed' ? [[each.id, each.error]] : [])));
    for (const [place, write] of writes.entries()) {
      const error = write && errors.get(write.id);
      if (error !== undefined) refused.push({ place, ...errorRow(error) });
    }
  }
  sendJson(exchange, 201, refused);
}

/** Writes a local document at once. The hooks of `_users` run for the others, because they settle what a former account has left. */
async function take(exchange: Exchange, database: Database, value: unknown): Promise<IncomingDocument | undefined> {
  const document = asObject(value, 'Document must be a JSON object');
  const id = member(document, '_id');
  if (typeof id === 'string' && id.startsWith('_local/')) {
    await applyLocal(exchange, database, parseLocal(exchange, document, await longBody(exchange, document)));
    return undefined;
  }
  const incoming = await parse(exchange, document);
  const hooks = documentHooks(exchange, database);
  if (hooks?.beforeRestore === undefined) return admit(exchange, database, incoming, document);
  hooks.beforeRestore(document);
  return incoming;
}

async function parse(exchange: Exchange, document: JsonObject): Promise<IncomingDocument> {
  const parsed = parseIncoming(exchange, document, await longBody(exchange, document));
  if (parsed.id === undefined) throw failure('bad_request', 'A restored document needs its _id.');
  return { id: parsed.id, parsed };
}

/** A revision without a stamp gets none, because the time of the restore says nothing about it. */
function withOrigin(revision: ReplicatedRevision, value: unknown): ReplicatedRevision {
  const origin = asObject(value ?? {}, 'An origin must be an object.');
  const { marks, stamp: sent } = origin;
  const stamp = stampFrom(sent);
  if ((sent !== undefined && stamp === undefined) || (marks !== undefined && typeof marks !== 'string'))
    throw failure('bad_request', 'The origin of the revision is not as a backup has it.');
  const merged = listIn(origin, 'parents');
  const parents = merged.length === 0 ? undefined : merged.map((each) => revisionParameter(String(each)));
  return { ...revision, from: undefined, marks, parents, stamp };
}

function writeAll({ writeOptions }: Exchange, database: Database, writes: readonly Write[]): Promise<EditOutcome[]> {
  return writes.every((write) => 'path' in write)
    ? database.insert(writes, writeOptions)
    : database.edit(writes as readonly DocumentEdit[], writeOptions);
}

function listIn(object: JsonObject, name: string): readonly unknown[] {
  const list = member(object, name) ?? [];
  if (!Array.isArray(list)) throw failure('bad_request', `\`${name}\` must be an array.`);
  return list;
}
