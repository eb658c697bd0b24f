/**
 * A write is *unverified* if a validation function could not confirm its sender's right to it (detours.ts). It may be honest, so it
 * stays. It may be false, so it replaces nobody's value: it has seen no other side, and under `latest` it can lose but not win.
 */

import {
  type FieldVersionVector,
  type FieldWriteId,
  splitFieldWriteId,
  truncateFieldWriteHistory,
  type VersionedField,
} from './field-versions.ts';

/** Part of the stored format. The names of all other runs are hexadecimal. */
const runPrefix = '~__';

export function isUnverifiedWrite(writeId: FieldWriteId): boolean {
  return writeId.includes(runPrefix);
}

/** It gets a run of its own, because the run that its sender names may be another person's. */
export function asUnverifiedWrite(writeId: FieldWriteId): FieldWriteId {
  const [revision] = splitFieldWriteId(writeId);
  return revision + runPrefix + revision.split('-')[1];
}

/** Adds the sender's writes to the vector of his base. Its verified heads stay, or a false time could make their value older. */
export function withUnverifiedWrites(
  base: FieldVersionVector,
  { descendsFrom, vector }: VersionedField,
): FieldVersionVector {
  const head = vector.heads.find(descendsFrom);
  if (head === undefined) return base;
  const replaced = [
    ...vector.past.filter(descendsFrom).map(asUnverifiedWrite),
    ...base.heads.filter(isUnverifiedWrite),
  ];
  return {
    ...base,
    heads: [asUnverifiedWrite(head), ...base.heads.filter((each) => !isUnverifiedWrite(each))],
    past: truncateFieldWriteHistory([...replaced, ...base.past]),
  };
}
