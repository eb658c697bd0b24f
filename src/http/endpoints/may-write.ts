/** `POST /{db}/_may_write`: whether the database would take `doc` as the next revision of its document. Nothing is written. */

import { onlyReads } from '../../access/database-security.ts';
import type { Database } from '../../database/database.ts';
import { documentEdit, parseIncoming } from '../documents/document-input.ts';
import { longBody } from '../documents/long-documents.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { member } from '../input/json-guard.ts';
import { requireDeviceUser } from '../request/device-user.ts';
import { isReader, requireDocumentWrite } from '../request/gate.ts';

export async function mayWrite(exchange: Exchange, database: Database): Promise<void> {
  const body = await readJsonObject(exchange);
  requireDeviceUser(exchange, member(body, 'user'));
  const parsed = parseIncoming(exchange, member(body, 'doc'), await longBody(exchange, member(body, 'doc')));
  const id = parsed.id ?? exchange.shared.newId();
  if (isReader(exchange, database)) return sendJson(exchange, 200, { allowed: false, reason: onlyReads().reason });
  requireDocumentWrite(exchange, database, id);
  const read = database.read(id);
  const present = read.kind === 'found' ? read.document : undefined;
  const kept = present?.attachments.map(({ name }) => ({ kind: 'keep' as const, name })) ?? [];
  const refusal = await database.refusalOf(documentEdit(exchange, { id, parsed }, present?.revision, kept));
  if (refusal !== undefined && refusal.status >= 500) throw refusal;
  sendJson(exchange, 200, { allowed: refusal === undefined, reason: refusal?.reason });
}
