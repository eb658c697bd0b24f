/**
 * The field versions of a first revision. They follow from its id, unless its author's app has moved fields (renamed-fields.ts):
 *
 *     {name: oat}       Ben's old app creates the document
 *     {title: soy}      Anna creates it too, and so writes the removal of `name`. The two conflict
 *
 * These removals have no time, so they replace nobody's value. No validation function need judge them.
 */

import { type DigestFunction, generationOf, type RevisionId } from '../graph/revision.ts';
import {
  decodeFieldVersions,
  encodeFieldVersions,
  type FieldVersionVector,
  initialFieldVersions,
  mergeableFieldsOf,
  type RevisionBodyAndAttachments,
  writeIdOfRevision,
} from './field-versions.ts';
import { asMovedWrite, isLink, type MovedField, withRemovalsOfOldFields } from './renamed-fields.ts';
import { isDefaultRevision } from './yielding-roots.ts';

/** Undefined when they follow from the id. An app's default is nobody's edit, so an old app's value may hide it. */
export function fieldVersionsOfCreation(
  revision: RevisionId,
  content: RevisionBodyAndAttachments,
  moved: readonly MovedField[],
  digest: DigestFunction,
): string | undefined {
  if (moved.length === 0 || isDefaultRevision(revision)) return undefined;
  const own = {
    value: mergeableFieldsOf(content),
    vector: initialFieldVersions(revision, digest),
    descendsFrom: () => false,
  };
  const links = moved.map(({ from, to }) => ({ from, to, isRename: false, isTimed: false }));
  const { vector } = withRemovalsOfOldFields([], own, links, { digest, writeId: writeIdOfRevision(revision, digest) });
  return vector === own.vector ? undefined : encodeFieldVersions(vector);
}

/** Of the field versions that somebody has sent with a first revision, only the paths and links stay. Those of others stay whole. */
export function checkedIfOfCreation(
  revision: RevisionId,
  sent: string | undefined,
  digest: DigestFunction,
): string | undefined {
  if (generationOf(revision) > 1) return sent;
  const given = sent === undefined ? undefined : decodeFieldVersions(sent);
  if (given === undefined) return undefined;
  const born = writeIdOfRevision(revision, digest);
  const heads = [born, asMovedWrite(born, false)];
  const linkedMembersOf = (object: FieldVersionVector): FieldVersionVector['members'] => {
    const linked = Object.entries(object.members ?? {}).flatMap(([name, vector]) => {
      const past = vector.past.filter(isLink).map((link) => asMovedWrite(link, false));
      const members = linkedMembersOf(vector);
      return past.length > 0 || members ? [[name, { heads, past, born: vector.born && born, members }]] : [];
    });
    return linked.length > 0 ? Object.fromEntries(linked) : undefined;
  };
  const members = linkedMembersOf(given);
  return members && encodeFieldVersions({ ...initialFieldVersions(revision, digest), members });
}
