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
import { outlineOfAttachment, outlineOfValue, withoutHashOfType } from './outlines.ts';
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
    isOfAttachments = false,
  ): unknown => {
    if (isJsonObject(outline)) {
      const fields = Object.entries(outline).map(([name, inner]) => {
        const values = known.map((each) => versionedSubfieldOf(each, name));
        const member = ownFieldIfJsonObject(vector?.members, name) as FieldVersionVector;
        const isFile = isOfAttachments || (known === contents && name === '_attachments');
        return [name, rebuild(inner, member, values, isFile)];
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
    const proven = isOfAttachments
      ? attachmentsOfOutline(String(outline), candidates.map(String), history.digest)
      : candidates.filter((value) => outlineOfValue(value, history.digest) === outline);
    return [
      ...proven,
      ...present.filter((value) => value !== undefined && differs(value)),
      edited === null ? false : null,
    ][0];
  };
  const stored = readStoredFieldVersions(history, revision);
  const rebuilt = rebuild(stored?.outline ?? {}, stored, contents) as JsonObject;
  const stubs = contents.flatMap(({ attachments }) => attachments);
  return contentOfFields(rebuilt, stubs);
}

/** Those that equal the outline come first. Where only the content is still there, a made-up type shows the change. */
function attachmentsOfOutline(outline: string, values: readonly string[], digest: DigestFunction): string[] {
  const beginningWith = (start: string) => values.filter((each) => outlineOfAttachment(each, digest).startsWith(start));
  return [...beginningWith(outline), ...beginningWith(withoutHashOfType(outline)).map((each) => `${each}?`)];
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
