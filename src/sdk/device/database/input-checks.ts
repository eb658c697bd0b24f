/** Validates ids, bodies and options in calls to the browser replica, so that no node refuses the write much later. */

import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { ConflictError, invalidCallError, RequestError } from '../../client/client-errors.ts';
import { checkDocumentIsJson, type JsonStrictness } from '../../client/input/json-checks.ts';
import { checkCallOptions } from '../../client/input/options.ts';
import { documentUrlPath } from '../../client/requests/url-paths.ts';
import type { Call } from '../../client/types/client-types.ts';
import { canonicalDocumentBodyOf, encodeUtf8 } from '../core/edits.ts';

/** As on a node that has the default limits. */
const documentBytesMax = 8_000_000;
export const deviceIdBytesMax = 7_168;
const unknownField = /^_(?!(id|rev|deleted|attachments|conflicts|revisions)$)/;

export function checkDeviceDocumentId(id: string): void {
  if (typeof id === 'string' && (id[0] === '_' || /\p{Cs}/u.test(id) || encodeUtf8(id).length > deviceIdBytesMax))
    throw invalidCallError(
      `On a device, an id is Unicode of at most ${deviceIdBytesMax} bytes, and not "_…".`,
      'illegal_docid',
    );
  documentUrlPath(id);
}

export function checkRefusedEditArgument<Item extends { readonly id: string }>(item: Item): Item {
  if (typeof item?.id !== 'string') throw invalidCallError('This call takes an item of sync.refused.');
  return item;
}

/** @param strictness absent where no call of the program waits for the error, which would then block the edits of a person */
export function validateAndSerializeDocument(document: unknown, strictness?: JsonStrictness): string {
  if (!isJsonObject(document)) throw invalidCallError('Document must be a JSON object');
  const unknown = Object.keys(document).find((name) => unknownField.test(name));
  if (unknown) throw invalidCallError(`Bad special document member: ${unknown}`, 'doc_validation');
  checkDocumentIsJson(document, strictness);
  return serializeDocumentBody(() => JSON.parse(JSON.stringify(document)));
}

export function serializeDocumentBody(build: () => JsonObject): string {
  const body = rethrowAsRequestError(() => canonicalDocumentBodyOf(build()));
  if (3 * body.length > documentBytesMax && encodeUtf8(body).length > documentBytesMax)
    throw new RequestError(413, 'document_too_large', `The limit is ${documentBytesMax} bytes.`, 'did_not_happen');
  return body;
}

export function checkDeviceCallOptions(options: Call = {}, names?: string): void {
  options.signal?.throwIfAborted();
  checkCallOptions(options, names);
}

export function unsupportedOnDeviceError(callName: string): RequestError {
  return invalidCallError(`"${callName}" needs a node: use tercet/client.`);
}

export function updateConflictError(reason = 'Document update conflict.'): RequestError {
  return new ConflictError(409, 'conflict', reason, 'did_not_happen');
}

export function documentNotFoundError(id: string): RequestError {
  return new RequestError(404, 'not_found', `There is no "${id}".`, 'did_not_happen');
}

export function missingAttachmentError(name: string): RequestError {
  return new RequestError(412, 'missing_stub', `There is no attachment "${name}".`, 'did_not_happen');
}

/** The cores throw the errors of a node. A program expects those of the client. */
export function rethrowAsRequestError<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (cause) {
    const { error, reason } = cause as Partial<RequestError>;
    throw reason === undefined ? cause : invalidCallError(reason, error);
  }
}
