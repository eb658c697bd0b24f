/** Reads documents from a database as a stream, with their numbers as they are stored. */

import { isJsonObject, type JsonObject } from '../document/json/json-values.ts';
import { chunksOf } from './chunks.ts';
import { jsonItems } from './json-items.ts';
import { FileFault, rowBytesMax, shown } from './rows.ts';

/**
 * Sends JSON by POST to a path below the database, such as `/_find`. It gives a successful answer. For a refusal it throws an
 * error with the HTTP `status`. Only `/_bulk_docs` changes something, and every request may be repeated.
 */
export type Post = (path: string, json: string) => Promise<Response>;

/** @param keys undefined: all documents. Missing and deleted ones are left out */
export async function* storedDocuments(
  post: Post,
  { attachments, keys }: { readonly attachments: boolean; readonly keys?: readonly string[] },
): AsyncGenerator<JsonObject> {
  if (keys?.length === 0) return;
  const path = `/_all_docs?include_docs=true&attachments=${attachments}`;
  for await (const { doc, error, id } of listed(await post(path, JSON.stringify({ keys })), 'rows')) {
    if (isJsonObject(doc)) yield doc;
    else if (typeof id === 'string' && error !== undefined)
      throw new FileFault(`The node cannot read the document ${shown(id)}: ${String(error)}.`);
  }
}

/** The items of one member of an answer. @throws FileFault */
export async function* listed({ body }: Response, member: string): AsyncGenerator<JsonObject> {
  try {
    for await (const item of jsonItems(chunksOf(body!), member)) {
      if (item.kind !== 'value') throw new FileFault(item.text);
      yield item.value as JsonObject;
    }
  } catch (error) {
    if (error instanceof FileFault && error.option === 'list')
      throw new FileFault(
        `A document has more than ${rowBytesMax / 1e6} MB with its attachments.`,
        'withoutAttachments',
      );
    brokenAnswer(error);
  }
}

/** For an answer without documents. @throws FileFault */
export function jsonOf<Answer>(answer: Response): Promise<Answer> {
  return (answer.json() as Promise<Answer>).catch(brokenAnswer);
}

function brokenAnswer(error: unknown): never {
  // `fetch` throws a TypeError when the connection breaks.
  if (!(error instanceof FileFault || error instanceof TypeError || error instanceof SyntaxError)) throw error;
  throw new FileFault(`The answer of the node cannot be read to its end (${error.message.replace(/\.$/, '')}).`);
}
