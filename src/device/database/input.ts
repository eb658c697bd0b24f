/** Refuses at once what a node would refuse later, when the person has long gone on. */

import { ConflictError, RequestError, refusal } from '../../client/client-errors.ts';
import { callTakes } from '../../client/options.ts';
import { documentPath } from '../../client/paths.ts';
import type { Call } from '../../client/shapes.ts';
import { isJsonObject } from '../../document/json/json-values.ts';
import { bodyOf, bytesOf } from '../core/edits.ts';

/** As on a node that has the default limits. */
const documentBytesMax = 8_000_000;
const idBytesMax = 7_168;
const unknownMember = /^_(?!(id|rev|deleted|attachments|conflicts|revisions)$)/;

export function checkId(id: string): void {
  if (typeof id === 'string' && (id[0] === '_' || /\p{Cs}/u.test(id) || bytesOf(id).length > idBytesMax))
    throw refusal(`On a device, an id is Unicode of at most ${idBytesMax} bytes, and not "_…".`, 'illegal_docid');
  documentPath(id);
}

export function checkedRefused<Item extends { readonly id: string }>(item: Item): Item {
  if (typeof item?.id !== 'string') throw refusal('This call takes an item of sync.refused.');
  return item;
}

export function checkedBody(document: unknown): string {
  if (!isJsonObject(document)) throw refusal('Document must be a JSON object');
  const unknown = Object.keys(document).find((name) => unknownMember.test(name));
  if (unknown) throw refusal(`Bad special document member: ${unknown}`, 'doc_validation');
  const body = asRefusal(() => bodyOf(JSON.parse(JSON.stringify(document))));
  if (3 * body.length > documentBytesMax && bytesOf(body).length > documentBytesMax)
    throw new RequestError(413, 'document_too_large', `The limit is ${documentBytesMax} bytes.`, 'did_not_happen');
  return body;
}

export function checkOptions(options: Call = {}, names?: string): void {
  options.signal?.throwIfAborted();
  callTakes(options, names);
}

export function needsNode(wish: string): RequestError {
  return refusal(`"${wish}" needs a node: use tercet/client.`);
}

export function conflict(): RequestError {
  return new ConflictError(409, 'conflict', 'Document update conflict.', 'did_not_happen');
}

/** The cores throw the errors of a node. A program expects those of the client. */
export function asRefusal<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (cause) {
    const { error, reason } = cause as Partial<RequestError>;
    throw reason === undefined ? cause : refusal(reason, error);
  }
}
