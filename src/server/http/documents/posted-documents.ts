/** Reads the JSON body for the handlers of `POST /{db}` and `_bulk_docs`, and suggests `tercet import` for files. */

import { type JsonObject, keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { withDocumentsFromRequestBody } from '../exchange/attachment-spooler.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { requireJsonContentType } from '../exchange/request-body.ts';
import { ErrorWithHint } from '../exchange/respond.ts';
import type { RequestBodyDocumentShape } from '../input/attachment-scanner.ts';

const hint = '"tercet import DB FILE" reads a JSON array, JSON lines, CSV, and the dumps of MongoDB and CouchDB.';

export async function readPostedDocuments(
  exchange: HttpExchange,
  database: Database,
  shape: RequestBodyDocumentShape,
  write: (body: JsonObject) => Promise<void>,
): Promise<void> {
  let mayBeFile = true;
  try {
    requireJsonContentType(exchange);
    await withDocumentsFromRequestBody(exchange, database, shape, (value) => {
      const body = requireJsonObject(value);
      if (shape === 'documents' && ownJsonField(body, 'docs') === undefined) {
        mayBeFile = keysInSourceOrder(body).length > 0;
        throw failure('bad_request', 'POST body must include `docs` parameter.');
      }
      mayBeFile = false;
      return write(body);
    });
  } catch (error) {
    const isFormatError = mayBeFile && error instanceof TercetError && [400, 413, 415].includes(error.status);
    throw isFormatError ? new ErrorWithHint(error, hint) : error;
  }
}
