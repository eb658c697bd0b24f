/**
 * Rebuilds the content of a compacted revision from its outline (outlines.ts), so that a validation function can
 * compare a late edit with its real parents. pushed-revision.ts calls it. The outline has a hash of each value, and the values
 * themselves are mostly still in the edit or in a leaf.
 */

import { parseAttachmentValue } from '../attachment-values.ts';
import type { AttachmentStub } from '../document.ts';
import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import {
  type FieldVersionVector,
  mergedFieldsToDocument,
  type RevisionBodyAndAttachments,
  type VersionedField,
  versionedSubfieldOf,
} from './field-versions.ts';
import { outlineOfValue, readOutline, splitOutlinedAttachment } from './outlines.ts';
import { valueWithoutNewEdits } from './pushed-tallies.ts';
import { counterValueOf, isCounterTally } from './tallies.ts';
import { type DocumentHistoryReader, readStoredFieldVersions } from './traced-field-versions.ts';

/**
 * A value that nobody has any more was changed by the edit. The value of a leaf takes its place, or null if that would hide the change.
 * @param contents the edit, and then the live leaves
 */
export function contentOfOutline(
  history: DocumentHistoryReader,
  revision: RevisionId,
  contents: readonly (RevisionBodyAndAttachments & VersionedField)[],
): RevisionBodyAndAttachments {
  const rebuild = (
    outline: unknown,
    vector: FieldVersionVector | undefined,
    known: readonly VersionedField[],
  ): unknown => {
    if (isJsonObject(outline)) {
      const fields = Object.entries(outline).map(([name, inner]) => {
        const values = known.map((each) => versionedSubfieldOf(each, name));
        return [name, rebuild(inner, ownFieldIfJsonObject(vector?.members, name) as FieldVersionVector, values)];
      });
      return Object.fromEntries(fields);
    }
    const [edit, ...leaves] = known as [VersionedField, ...VersionedField[]];
    const [edited, ...present] = known.map(({ value }) => value);
    const candidates = [
      edited,
      ...present,
      isCounterTally(vector?.tally) ? counterValueOf(vector.tally) : undefined,
      valueWithoutNewEdits(edit, leaves),
      leaves[0] && valueWithoutNewEdits(leaves[0], [edit]),
      commonItemsOf(edited, present[0]),
    ].filter((value) => value !== undefined);
    const differs = (value: unknown) => fieldValueComparisonKey(value) !== fieldValueComparisonKey(edited);
    const proven = candidates.filter((value) => outlineOfValue(value, history.digest) === outline);
    return [
      ...proven,
      ...present.filter((value) => value !== undefined && differs(value)),
      edited === null ? false : null,
    ][0];
  };
  const stored = readStoredFieldVersions(history, revision);
  const { _attachments = {}, ...fields } = readOutline(stored) ?? {};
  const { body } = contentOfFields(rebuild(fields, stored, contents) as JsonObject, []);
  const known = contents.map(({ attachments }) => new Map(attachments.map((stub) => [stub.name, stub])));
  const attachments = Object.entries(_attachments as JsonObject).map(([name, file]) => {
    const stubs = known.map((byName) => byName.get(name));
    return rebuildAttachment(file, stubs, history.digest) ?? { ...lostAttachment, name };
  });
  return { attachments, body };
}

/** @param known the attachment in the edit, and then in the live leaves */
function rebuildAttachment(outline: unknown, known: readonly (AttachmentStub | undefined)[], digest: DigestFunction) {
  const { content, type } = splitOutlinedAttachment(outline);
  const stubs = known.filter((stub) => stub !== undefined);
  const found =
    stubs.find(({ blob }) => outlineOfValue(blob, digest) === content) ??
    stubs.find(({ blob }) => blob !== known[0]?.blob);
  if (found === undefined || type === '') return found;
  // A type that nobody has any more was changed by the edit, and a made-up one shows that.
  const proven = stubs.find(({ contentType }) => outlineOfValue(contentType, digest) === type);
  return { ...found, contentType: proven?.contentType ?? `${found.contentType}?` };
}

/** Undoes `mergeableFieldsOf` for a validation function. An attachment whose content is not among `stubs` becomes an empty one. */
export function contentOfFields(mergeable: JsonObject, stubs: readonly AttachmentStub[]): RevisionBodyAndAttachments {
  const { _attachments, ...fields } = mergedFieldsToDocument(mergeable);
  const attachments = Object.entries(isJsonObject(_attachments) ? _attachments : {}).map(([name, value]) => {
    const { blob, contentType } = parseAttachmentValue(String(value));
    const found = stubs.find((stub) => stub.name === name && stub.blob === blob);
    return found ? { ...found, contentType } : { ...lostAttachment, name };
  });
  return { attachments, body: new TextEncoder().encode(canonicalStoredJson(fields)) };
}

const lostAttachment = { contentType: 'application/octet-stream', blob: '', digest: '', length: 0, revpos: 1 };

/** The array to which two people have both added items. */
function commonItemsOf(one: unknown, other: unknown): unknown[] | undefined {
  if (!Array.isArray(one) || !Array.isArray(other)) return undefined;
  const keys = new Set(other.map(canonicalStoredJson));
  return one.filter((item) => keys.has(canonicalStoredJson(item)));
}
