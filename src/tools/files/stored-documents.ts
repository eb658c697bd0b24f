/** Streams documents from a node over HTTP with exact numbers, for exports and for an import's comparisons. */

import { parseRevision } from '../../core/document/graph/revision.ts';
import { valueAtFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { iterateByteStream } from './byte-streams.ts';
import { parseJsonItemStream } from './json-items.ts';
import { ImportExportError, importRowBytesMax, quoteForImportMessage } from './rows.ts';

/**
 * Sends JSON by POST to a path below the database, such as `/_find`. It gives a successful answer. For a refusal it throws an
 * error with the HTTP `status`. Only `/_bulk_docs` changes something, and every request may be repeated.
 */
export type PostJsonToDatabase = (
  path: string,
  json: string,
  headers?: Readonly<Record<string, string>>,
) => Promise<Response>;

interface AllDocsOptions {
  readonly attachments: boolean;
  /** Undefined: all documents. Missing ones are left out. */
  readonly keys?: readonly string[];
  /** Gives deleted documents too, with `_deleted`. */
  readonly deleted?: boolean;
}

export async function* streamDocumentsFromAllDocs(
  post: PostJsonToDatabase,
  { attachments, deleted, keys }: AllDocsOptions,
): AsyncGenerator<JsonObject> {
  if (keys?.length === 0) return;
  const answer = await post(`/_all_docs?include_docs=true&attachments=${attachments}`, JSON.stringify({ keys }));
  for await (const { doc, error, id, value } of parseJsonResponseItems(answer, 'rows')) {
    if (isJsonObject(doc)) yield doc;
    else if (typeof id === 'string' && error !== undefined)
      throw new ImportExportError(`The node cannot read the document ${quoteForImportMessage(id)}: ${String(error)}.`);
    else if (deleted && isJsonObject(value) && value.deleted) yield { _id: id, _rev: value.rev, _deleted: true };
  }
}

/** Leaves out deletions, the contents of attachments, and revisions that the node cannot give. */
export async function* streamStoredRevisions(
  post: PostJsonToDatabase,
  docs: readonly { readonly id: string; readonly rev: string }[],
): AsyncGenerator<JsonObject> {
  if (docs.length === 0) return;
  for await (const result of parseJsonResponseItems(await post('/_bulk_get', JSON.stringify({ docs })), 'results')) {
    const found = valueAtFieldPath(result, ['docs', '0', 'ok']);
    if (isJsonObject(found) && !found._deleted) yield found;
  }
}

/** The ids whose revision is not in the history of their document. */
export async function idsOfUnknownRevisions(
  post: PostJsonToDatabase,
  docs: readonly { readonly id: string; readonly rev: string }[],
): Promise<Set<string>> {
  const named = docs.filter(({ rev }) => parseRevision(rev) !== undefined);
  const known = new Set(named.map(({ id }) => id));
  if (named.length > 0) {
    const asked = JSON.stringify(Object.fromEntries(named.map(({ id, rev }) => [id, [rev]])));
    for (const id of Object.keys(await readJsonResponseBody<object>(await post('/_revs_diff', asked))))
      known.delete(id);
  }
  return new Set(docs.map(({ id }) => id).filter((id) => !known.has(id)));
}

/** Design documents do not count, because a template may have added them. */
export async function isDatabaseEmpty(post: PostJsonToDatabase): Promise<boolean> {
  const answer = await post('/_find', JSON.stringify({ selector: {}, fields: ['_id'], limit: 1 }));
  return (await readJsonResponseBody<{ readonly docs: readonly unknown[] }>(answer)).docs.length === 0;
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
