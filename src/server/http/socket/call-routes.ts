/** Translates the calls of a WebSocket into operations, and their results into the answers that the HTTP endpoints give. */

import type { SocketOperationName } from '../../../core/calls/socket-protocol.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { appVersionParameter } from '../../../core/sync/app-versions.ts';
import type { Database } from '../../../storage/database/database.ts';
import { deleteDocumentForCaller } from '../../operations/delete.ts';
import { renderDocumentForReader } from '../../operations/document-access.ts';
import { prepareFind } from '../../operations/find/find.ts';
import { requireJsonObject } from '../../operations/json-arguments.ts';
import { patchDocument } from '../../operations/patch.ts';
import { readDocumentForCaller } from '../../operations/read.ts';
import { transactForCaller } from '../../operations/transact.ts';
import { admitDocumentWrite, storeDocumentWrite } from '../../operations/write.ts';
import { requestedBaseRevision } from '../documents/document-input.ts';
import { parseJsonBody } from '../exchange/json-body.ts';
import type { SocketAnswer } from '../exchange/socket-call.ts';
import { callDeclinedError, type SocketCall } from '../exchange/socket-call.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';
import type { DatabaseAccessLevel } from '../request/access-control.ts';

interface SocketRoute {
  readonly level: DatabaseAccessLevel;
  /** The parameters that the route or the routing reads. A call with another one is declined. */
  readonly parameters: readonly string[];
  run(call: SocketCall, database: Database): Promise<SocketAnswer>;
}

const ofReads = [appVersionParameter, 'if_strategy', 'consistency', 'max_staleness_ms', 'r'];
const ofWrites = [appVersionParameter, 'if_strategy', 'ack', 'w', 'retry', 'retry_age_ms'];
const found: SocketAnswer = { status: 200, headers: [] };

export const socketRoutes: Readonly<Record<SocketOperationName, SocketRoute>> = {
  read: { level: 'document', parameters: [...ofReads, 'conflicts'], run: read },
  write: { level: 'document', parameters: [...ofWrites, 'if_changed', 'upgrades'], run: write },
  delete: { level: 'document', parameters: [...ofWrites, 'rev', 'sides'], run: remove },
  patch: { level: 'document', parameters: ofWrites, run: patch },
  find: { level: 'list', parameters: ofReads, run: find },
  transact: { level: 'list', parameters: [...ofWrites, 'upgrades'], run: transact },
};

async function read(call: SocketCall, database: Database): Promise<SocketAnswer> {
  const conflicts = booleanQueryParameter(call.query, 'conflicts');
  const reading = readDocumentForCaller(call, database, call.segments[1]!, { conflicts });
  // With an `await`, the long documents of all calls would be in memory together.
  const document = reading instanceof Promise ? await reading : reading;
  call.mustHaveCapacityFor(document.body.length);
  call.addToResult(renderDocumentForReader(call, database, document));
  return found;
}

async function write(call: SocketCall, database: Database): Promise<SocketAnswer> {
  const document = await call.parseDocuments(call.bufferedBody!);
  if (!isJsonObject(document) || (typeof document._id === 'string' && document._id.startsWith('_'))) decline();
  const admitted = await admitDocumentWrite(call, database, { id: call.segments[1], document });
  const ifChanged = admitted.base !== undefined && booleanQueryParameter(call.query, 'if_changed');
  const { deleted, id, revision } = await storeDocumentWrite(call, database, admitted, {
    ifChanged,
    storeAttachments: decline,
  });
  return written(call, deleted && call.method === 'PUT' ? 200 : 201, { id, rev: revision });
}

async function remove(call: SocketCall, database: Database): Promise<SocketAnswer> {
  const id = call.segments[1]!;
  const base = requestedBaseRevision(call, undefined);
  const { revision, sides } = await deleteDocumentForCaller(call, database, {
    id,
    base,
    sides: call.query.get('sides'),
  });
  return written(call, 200, { id, rev: revision, sides });
}

async function patch(call: SocketCall, database: Database): Promise<SocketAnswer> {
  const changes = await parseJsonBody(call, call.bufferedBody!, { depthMin: 0 });
  const { id, revision } = await patchDocument(call, database, { id: call.segments[1]!, patch: changes });
  return written(call, 201, { id, rev: revision });
}

async function find(call: SocketCall, database: Database): Promise<SocketAnswer> {
  const query = requireJsonObject(await parseJsonBody(call, call.bufferedBody!, { depthMin: 0 }));
  const { writeTo } = await prepareFind(call, database, { query, live: false });
  const add = (piece: string | Uint8Array) => call.addToResult(piece);
  await writeTo({ text: add, bytes: add, isFull: false, flush: decline });
  return found;
}

async function transact(call: SocketCall, database: Database): Promise<SocketAnswer> {
  const body = await call.parseDocuments(call.bufferedBody!);
  call.addToResult(JSON.stringify(await transactForCaller(call, database, { body, storeAttachments: decline })));
  return { status: 201, headers: [] };
}

function written(
  call: SocketCall,
  status: number,
  row: { id: string; rev: string; sides?: string | undefined },
): SocketAnswer {
  call.addToResult(JSON.stringify({ ok: true, ...row }));
  // A trace takes the revision from this header.
  return { status, headers: call.trace ? ['ETag', `"${row.rev}"`] : [] };
}

function decline(): never {
  throw callDeclinedError;
}
