/** The value of an attachment is its content together with its type. Merges, revision ids and the differences of a conflict go by it. */

import type { AttachmentStub } from './document.ts';

type Attachment = Pick<AttachmentStub, 'blob' | 'contentType' | 'name'>;

const attachmentValueOf = ({ blob, contentType }: Attachment) => `${blob} ${contentType}`;

/** Equal for two attachments with the same name and value. No content type has a line break. */
export const attachmentKeyOf = (attachment: Attachment) => `${attachmentValueOf(attachment)}\n${attachment.name}`;

export function parseAttachmentValue(value: string): Omit<Attachment, 'name'> {
  const [blob = ''] = value.split(' ', 1);
  return { blob, contentType: value.slice(blob.length + 1) };
}

/** By name. */
export function attachmentValuesOf(attachments: readonly Attachment[] = []): Record<string, string> {
  return Object.fromEntries(attachments.map((each) => [each.name, attachmentValueOf(each)]));
}

/**
 * The key for the id of a revision, which by itself covers only the contents of attachments. Without it, two replicas could give
 * one id to different types, and would never exchange them. Undefined when each value is that of the parent.
 */
export function contentTypesKeyOf(attachments: readonly Attachment[], ofParent?: readonly Attachment[]) {
  if (attachments.length === 0) return undefined;
  const before = attachmentValuesOf(ofParent);
  if (attachments.every((each) => before[each.name] === attachmentValueOf(each))) return undefined;
  const sorted = attachments.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  // No key of a client has a tab.
  return `\t${JSON.stringify(sorted.map(({ contentType }) => contentType))}`;
}

/** What a person sees of attachments in the differences of a conflict: the digest, or the type where all sides have the same content. */
export function createAttachmentDescriber(sides: readonly (readonly AttachmentStub[] | undefined)[]) {
  const holders = new Map<string, number>();
  for (const { blob, name } of sides.flatMap((stubs) => stubs ?? []))
    holders.set(blob + name, (holders.get(blob + name) ?? 0) + 1);
  const describe = ({ blob, contentType, digest, name }: AttachmentStub) =>
    holders.get(blob + name) === sides.length ? contentType : digest;
  return (stubs: readonly AttachmentStub[] = []) =>
    Object.fromEntries(stubs.map((each) => [each.name, describe(each)]));
}
