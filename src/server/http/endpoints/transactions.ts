/** HTTP handler (routes.ts) of `_transact`: writes several documents atomically if the client's reads are current. */

import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentStorer } from '../../operations/incoming-document.ts';
import { transactForCaller } from '../../operations/transact.ts';
import { storeAttachmentsOfEdit } from '../documents/undone-deletions.ts';
import { withDocumentsFromRequestBody } from '../exchange/attachment-spooler.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { requireJsonContentType } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';

export async function handleTransaction(exchange: HttpExchange, database: Database): Promise<void> {
  requireJsonContentType(exchange);
  const storeAttachments: AttachmentStorer = (incoming) => storeAttachmentsOfEdit(exchange, database, incoming);
  await withDocumentsFromRequestBody(exchange, database, 'documents', async (body) =>
    sendJsonResponse(exchange, 201, await transactForCaller(exchange, database, { body, storeAttachments })),
  );
}
