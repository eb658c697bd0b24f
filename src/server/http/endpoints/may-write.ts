/** HTTP handler (routes.ts) of `_may_write`: a dry run that tells a device whether the database would take an edit. */

import type { Database } from '../../../storage/database/database.ts';
import { readOnlyAccessError } from '../../access/database-security.ts';
import { authorizeDocumentWrite, isReadOnlyUser } from '../../operations/document-access.ts';
import { buildDocumentEdit, parseIncomingDocument } from '../../operations/incoming-document.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import { canonicalizeLargeDocument } from '../../operations/large-documents.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { requireSignedInAsDeviceUser } from '../request/device-user.ts';

export async function handleWritePermissionCheck(exchange: HttpExchange, database: Database): Promise<void> {
  const body = await readJsonObjectBody(exchange);
  requireSignedInAsDeviceUser(exchange, ownJsonField(body, 'user'));
  const document = ownJsonField(body, 'doc');
  const parsed = parseIncomingDocument(exchange, document, await canonicalizeLargeDocument(exchange, document));
  const id = parsed.id ?? exchange.shared.newId();
  if (isReadOnlyUser(exchange, database))
    return sendJsonResponse(exchange, 200, { allowed: false, reason: readOnlyAccessError().reason });
  authorizeDocumentWrite(exchange, database, id);
  const read = database.read(id);
  const present = read.kind === 'found' ? read.document : undefined;
  const kept = present?.attachments.map(({ name }) => ({ kind: 'keep' as const, name })) ?? [];
  const refusal = await database.refusalOf(buildDocumentEdit(exchange, { id, parsed }, present?.revision, kept));
  if (refusal !== undefined && refusal.status >= 500) throw refusal;
  sendJsonResponse(exchange, 200, { allowed: refusal === undefined, reason: refusal?.reason });
}
