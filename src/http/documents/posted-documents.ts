/** The body of a POST that writes documents. People send whole files this way, so a refusal of its form names the command for them. */

import type { Database } from '../../database/database.ts';
import { namesInOrder } from '../../document/json/json-values.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { JsonObject } from '../../services/services.ts';
import { withDocuments } from '../exchange/arriving-documents.ts';
import { requireJsonType } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { HintedError } from '../exchange/respond.ts';
import type { BodyShape } from '../input/content-scanner.ts';
import { asObject, member } from '../input/json-guard.ts';

const hint = '"tercet import DB FILE" reads a JSON array, JSON lines, CSV, and the dumps of MongoDB and CouchDB.';

export async function withPostedDocuments(
  exchange: Exchange,
  database: Database,
  shape: BodyShape,
  write: (body: JsonObject) => Promise<void>,
): Promise<void> {
  let mayBeFile = true;
  try {
    requireJsonType(exchange);
    await withDocuments(exchange, database, shape, (value) => {
      const body = asObject(value);
      if (shape === 'documents' && member(body, 'docs') === undefined) {
        mayBeFile = namesInOrder(body).length > 0;
        throw failure('bad_request', 'POST body must include `docs` parameter.');
      }
      mayBeFile = false;
      return write(body);
    });
  } catch (error) {
    const isOfForm = mayBeFile && error instanceof TercetError && [400, 413, 415].includes(error.status);
    throw isOfForm ? new HintedError(error, hint) : error;
  }
}
