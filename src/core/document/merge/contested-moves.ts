/**
 * Keeps the old name of a moved field apart in the sides of a conflict while the new name is contested, for merge-leaves.ts.
 *
 *     {name: milk} ── {title: soy} ── {title: soy, name: oat}     Ben's old app writes on one side
 *                 └── {title: rice}                               both sides have removed `name`
 *
 * The sides agree on the removal, so a merge would give each the other's write. Ben would then seem to have seen rice, and both sides
 * would take his value, which hides theirs.
 */

import type { DigestFunction } from '../graph/revision.ts';
import { listMovedPaths } from './declared-moves.ts';
import { type FieldRules, listDeclaredMoves } from './field-rules.ts';
import { type FieldVersionVector, listVersionVectorWriteIds, type VersionedField } from './field-versions.ts';
import { asMovedWrite, fieldAt, findLinkedFields, reachablePathOf, withChangedVectors } from './renamed-fields.ts';

type MergedSide = Pick<VersionedField, 'value' | 'vector'>;

export function withoutRemovalsOfRivals<Side extends MergedSide>(
  merged: readonly Side[],
  { digest, rules }: { readonly digest: DigestFunction; readonly rules?: FieldRules | undefined },
): readonly Side[] {
  if (merged.length < 2) return merged;
  const sides = merged.map(({ value, vector }) => ({ value, vector, descendsFrom: () => false }));
  const links = sides.flatMap((side) => findLinkedFields(side, digest));
  const moves = [
    ...new Map(links.map(({ from, to }) => [JSON.stringify([from, to]), { from: [from], to: [[to]] }])).values(),
    ...listMovedPaths(listDeclaredMoves(rules), sides),
  ];
  // One revision has written both names, and its moved write stands for it.
  const revisionOf = (write: string) => asMovedWrite(write, false);
  const shown = moves.map(({ to }) => to.map((path) => sides.flatMap((side) => fieldAt(side, path).vector.heads)));
  return sides.map((side, at) => {
    const changes = moves.flatMap(({ from, to }, index) => {
      const ofRivals = new Set(
        to.flatMap((path, place) => {
          const seen = new Set(listVersionVectorWriteIds(fieldAt(side, path).vector).map(revisionOf));
          return shown[index]![place]!.map(revisionOf).filter((write) => !seen.has(write));
        }),
      );
      const isOwn = (write: string) => !ofRivals.has(revisionOf(write));
      const own = (vector: FieldVersionVector) => ({
        ...vector,
        heads: vector.heads.filter(isOwn),
        past: vector.past.filter(isOwn),
      });
      const removed = ofRivals.size > 0 ? from.filter((path) => fieldAt(side, path).value === undefined) : [];
      return removed.map((path) => [reachablePathOf(side, path), own] as const);
    });
    return changes.length > 0 ? { ...merged[at]!, vector: withChangedVectors(side, changes).vector } : merged[at]!;
  });
}
