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
 * one id to different types, and would never exchange them. Undefined when all parents have each of the values.
 */
export function contentTypesKeyOf(attachments: readonly Attachment[], parents: readonly (readonly Attachment[])[]) {
  const hasAll = (ofParent: readonly Attachment[]) => {
    const keys = new Set(ofParent.map(attachmentKeyOf));
    return attachments.every((each) => keys.has(attachmentKeyOf(each)));
  };
  if (attachments.length === 0 || (parents.length > 0 && parents.every(hasAll))) return undefined;
  const sorted = attachments.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  // No key of a client has a tab.
  return `\t${JSON.stringify(sorted.map(({ contentType }) => contentType))}`;
}

type Sides = readonly (readonly AttachmentStub[] | undefined)[];

/** The names under which the sides of a conflict have one content with different types. */
export function findDisputedAttachments(sides: Sides): ReadonlySet<string> {
  const stubs = sides.flatMap((each) => each ?? []);
  const types = new Map(stubs.map(({ blob, contentType, name }) => [blob + name, contentType]));
  return new Set(stubs.flatMap(({ blob, contentType, name }) => (types.get(blob + name) === contentType ? [] : name)));
}

/** What a person sees of attachments in the differences of a conflict: the digest, and the type where that is disputed. */
export function createAttachmentDescriber(sides: Sides) {
  const disputed = findDisputedAttachments(sides);
  const describe = ({ contentType, digest, name }: AttachmentStub) =>
    disputed.has(name) ? `${digest} ${contentType}` : digest;
  return (own: readonly AttachmentStub[] = []) => Object.fromEntries(own.map((each) => [each.name, describe(each)]));
}
