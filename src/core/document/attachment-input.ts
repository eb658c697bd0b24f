/**
 * Parses and validates the `_attachments` of a document that a client writes: stubs, inline base64, or parts of a
 * multipart body. The document parser, the attachment endpoints and the replicator call it.
 */

import { failure, type TercetError } from '../errors/errors.ts';
import type { AttachmentInput } from './document.ts';
import { isJsonObject, type JsonObject, keysInSourceOrder, utf8Length } from './json/json-values.ts';

const base64Pattern = /^[A-Za-z0-9+/]*={0,2}$/;
export const attachmentContentTypeDefault = 'application/octet-stream';
/** The characters that an HTTP header can carry (RFC 9110 §5.5), because the content type will be sent back in one. */
const contentTypePattern = /^[\t\x20-\x7e\x80-\xff]*$/;
export const contentTypeLengthMax = 1_024;

/** Sizes and digests are checked later, with the content. @throws TercetError `doc_validation`, `bad_request` */
export function parseAttachments(value: unknown, nameBytesMax: number): readonly AttachmentInput[] {
  if (!isJsonObject(value)) throw failure('doc_validation', '_attachments must be an object');
  return keysInSourceOrder(value).map((name) => {
    checkAttachmentName(name, nameBytesMax);
    const attachment = value[name];
    if (!isJsonObject(attachment)) throw invalid(name, 'must be an object');
    return parseAttachment(name, attachment);
  });
}

/** @throws TercetError `bad_request` */
export function checkAttachmentName(name: string, bytesMax: number): void {
  if (name === '') throw failure('bad_request', 'Attachment name must not be empty');
  if (name.startsWith('_')) {
    throw failure('bad_request', `Attachment name '${name}' starts with prohibited character '_'`);
  }
  if (!name.isWellFormed()) throw failure('bad_request', 'Attachment name is not UTF-8 encoded');
  if (utf8Length(name) > bytesMax) throw failure('bad_request', 'Attachment name is too long');
}

/** @throws TercetError `doc_validation` */
export function checkContentType(name: string, contentType: string): void {
  if (!isValidContentType(contentType)) {
    throw invalid(name, 'has a content_type that is too long, or not one line of Latin-1 text');
  }
}

export function isValidContentType(text: string): boolean {
  return text.length <= contentTypeLengthMax && contentTypePattern.test(text);
}

/** A program may put new `data` on a stub that it has read. Only base64 counts, and no empty text, which typed clients send with each stub. */
export function isAttachmentStub(attachment: unknown): boolean {
  if (!isJsonObject(attachment)) return false;
  const { data, stub } = attachment;
  return stub === true && !base64Of(data);
}

function parseAttachment(name: string, attachment: JsonObject): AttachmentInput {
  const revpos = wholeNumber(name, attachment, 'revpos');
  const digest = text(name, attachment, 'digest');
  const origin = revpos === undefined ? {} : { revpos };
  if (isAttachmentStub(attachment)) {
    const { content_type: statedType } = attachment;
    // A stub works without a type, and so with a malformed one too.
    const stated = typeof statedType === 'string' && isValidContentType(statedType) && { statedType };
    return { kind: 'stub', name, ...origin, ...(digest === undefined ? {} : { digest }), ...stated };
  }
  const contentType = text(name, attachment, 'content_type') ?? attachmentContentTypeDefault;
  checkContentType(name, contentType);
  const encoding = contentEncoding(name, attachment);
  const content = { name, contentType, ...origin, ...(encoding === undefined ? {} : { encoding }) };
  if (attachment.follows === true) {
    const length = wholeNumber(name, attachment, 'length');
    const encodedLength = wholeNumber(name, attachment, 'encoded_length');
    return {
      kind: 'follows',
      ...content,
      ...(digest === undefined ? {} : { digest }),
      ...(length === undefined ? {} : { length }),
      ...(encodedLength === undefined ? {} : { encodedLength }),
    };
  }
  const data = base64Of(attachment.data);
  if (data === undefined) throw failure('bad_request', `Invalid attachment data for ${name}`);
  return { kind: 'inline', ...content, data };
}

function base64Of(data: unknown): string | undefined {
  if (typeof data !== 'string') return undefined;
  if (data.length % 4 === 0 && base64Pattern.test(data)) return data;
  // Some encoders break lines, so white space is removed.
  const joined = data.replace(/\s+/g, '');
  return joined.length % 4 === 0 && base64Pattern.test(joined) ? joined : undefined;
}

function contentEncoding(name: string, attachment: JsonObject): 'gzip' | undefined {
  const encoding = text(name, attachment, 'encoding');
  if (encoding === undefined || encoding === 'identity') return undefined;
  if (encoding !== 'gzip') throw invalid(name, 'has an unknown encoding');
  return encoding;
}

function text(name: string, attachment: JsonObject, field: string): string | undefined {
  const value = attachment[field];
  if (value === undefined || typeof value === 'string') return value;
  throw invalid(name, `has a ${field} that is not a string`);
}

function wholeNumber(name: string, attachment: JsonObject, field: string): number | undefined {
  const value = attachment[field];
  if (value === undefined) return undefined;
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  throw invalid(name, `has a ${field} that is not a whole number`);
}

function invalid(name: string, fault: string): TercetError {
  return failure('doc_validation', `Attachment ${JSON.stringify(name)} ${fault}`);
}
