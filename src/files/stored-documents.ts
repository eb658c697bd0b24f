/** Streams documents from a node over HTTP with exact numbers, for exports and for an import's comparisons. */

import { isJsonObject, type JsonObject } from '../document/json/json-values.ts';
import { iterateByteStream } from './byte-streams.ts';
import { parseJsonItemStream } from './json-items.ts';
import { ImportExportError, importRowBytesMax, quoteForImportMessage } from './rows.ts';

/**
 * Sends JSON by POST to a path below the database, such as `/_find`. It gives a successful answer. For a refusal it throws an
 * error with the HTTP `status`. Only `/_bulk_docs` changes something, and every request may be repeated.
 */
export type PostJsonToDatabase = (path: string, json: string) => Promise<Response>;

/** @param keys undefined: all documents. Missing and deleted ones are left out */
export async function* streamDocumentsFromAllDocs(
  post: PostJsonToDatabase,
  { attachments, keys }: { readonly attachments: boolean; readonly keys?: readonly string[] },
): AsyncGenerator<JsonObject> {
  if (keys?.length === 0) return;
  const path = `/_all_docs?include_docs=true&attachments=${attachments}`;
  for await (const { doc, error, id } of parseJsonResponseItems(await post(path, JSON.stringify({ keys })), 'rows')) {
    if (isJsonObject(doc)) yield doc;
    else if (typeof id === 'string' && error !== undefined)
      throw new ImportExportError(`The node cannot read the document ${quoteForImportMessage(id)}: ${String(error)}.`);
  }
}

/** The items of one field of an answer. @throws ImportExportError */
export async function* parseJsonResponseItems({ body }: Response, listField: string): AsyncGenerator<JsonObject> {
  try {
    for await (const item of parseJsonItemStream(iterateByteStream(body!), listField)) {
      if (item.kind !== 'value') throw new ImportExportError(item.text);
      yield item.value as JsonObject;
    }
  } catch (error) {
    if (error instanceof ImportExportError && error.option === 'list')
      throw new ImportExportError(
        `A document has more than ${importRowBytesMax / 1e6} MB with its attachments.`,
        'withoutAttachments',
      );
    throwBrokenResponse(error);
  }
}

/** For an answer without documents. @throws ImportExportError */
export function readJsonResponseBody<Body>(response: Response): Promise<Body> {
  return (response.json() as Promise<Body>).catch(throwBrokenResponse);
}

function throwBrokenResponse(error: unknown): never {
  // `fetch` throws a TypeError when the connection breaks.
  if (!(error instanceof ImportExportError || error instanceof TypeError || error instanceof SyntaxError)) throw error;
  throw new ImportExportError(
    `The answer of the node cannot be read to its end (${error.message.replace(/\.$/, '')}).`,
  );
}
