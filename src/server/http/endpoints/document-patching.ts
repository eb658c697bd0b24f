/** HTTP handler (routes.ts) of `PATCH /{db}/{id}`, which changes some fields of a document. */

import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import { patchDocument } from '../../operations/patch.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonBody } from '../exchange/request-body.ts';
import type { DocumentOrAttachmentPath } from '../input/request-url.ts';
import { sendDocumentWriteResponse } from './document-writing.ts';

export async function handlePatchDocument(
  exchange: HttpExchange,
  database: Database,
  { id }: DocumentOrAttachmentPath,
): Promise<void> {
  // The client would take the answer for a proof that its condition has held.
  if (exchange.query.has('rev') || exchange.header('if-match') !== undefined)
    throw failure('bad_request', 'A patch changes whichever revision there is. Use PUT to replace a certain one.');
  const patch = await readJsonBody(exchange);
  sendDocumentWriteResponse(exchange, database, await patchDocument(exchange, database, { id, patch }));
}
