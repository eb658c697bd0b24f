/** The one test by which nodes and devices tell whether two revisions show the same body and attachments. */

import { attachmentKeyOf } from './attachment-values.ts';
import type { AttachmentStub } from './document.ts';
import type { RevisionBodyAndAttachments } from './merge/field-versions.ts';

interface TextContent {
  readonly body: string;
  readonly attachments?: readonly AttachmentStub[] | undefined;
}

export function hasSameContent(a: RevisionBodyAndAttachments, b: RevisionBodyAndAttachments): boolean {
  return hasSameBytes(a.body, b.body) && hasSameAttachments(a.attachments, b.attachments);
}

/** For revisions as a device stores them, whose bodies are canonical texts. */
export function hasSameTextContent(a: TextContent, b: TextContent | undefined): boolean {
  return a.body === b?.body && hasSameAttachments(a.attachments, b.attachments);
}

/** The type counts, because an edit may correct nothing else. The order and `revpos` do not, because replicas differ in them. */
export function hasSameAttachments(a: readonly AttachmentStub[] = [], b: readonly AttachmentStub[] = []): boolean {
  const keyOf = (stubs: typeof a) => JSON.stringify(stubs.map(attachmentKeyOf).sort());
  return a.length === b.length && keyOf(a) === keyOf(b);
}

function hasSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let index = 0; index < a.length; index++) if (a[index] !== b[index]) return false;
  return true;
}
