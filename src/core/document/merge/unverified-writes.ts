/**
 * A write is *unverified* if a validation function could not confirm its sender's right to it (detours.ts). It may be honest, so it
 * stays. It may be false, so it replaces nobody's value: it has seen no other side, and under `latest` it can lose but not win.
 */

import type { FieldVersionVector, FieldWriteId } from './field-versions.ts';

/** Part of the stored format. The names of all other runs are hexadecimal. */
const runPrefix = '~__';
/** Part of the stored format. No revision has the generation 0. */
const timelessPrefix = '0-';

const digestOfWrite = (writeId: FieldWriteId) => writeId.split(/[-~]/)[1];

export function isUnverifiedWrite(writeId: FieldWriteId): boolean {
  return writeId.includes(runPrefix);
}

/** It gets a run of its own, because the run that its sender names may be another person's. */
export function asUnverifiedWrite(writeId: FieldWriteId): FieldWriteId {
  return writeId.split('~')[0] + runPrefix + digestOfWrite(writeId);
}

/**
 * Release 0.5.0 takes an unverified write for an ordinary one. But its `latest` chooses no value with a write that lacks a time. So the
 * stored form has such a write beside each unverified one.
 */
export function stringifyWithTimelessWrites(vector: FieldVersionVector): string {
  const text = JSON.stringify(vector);
  if (!text.includes(runPrefix)) return text;
  const timelessOf = (each: FieldWriteId) => (isUnverifiedWrite(each) ? timelessPrefix + digestOfWrite(each) : []);
  return JSON.stringify(mapWriteLists(vector, (list) => [...list, ...list.flatMap(timelessOf)]));
}

/** @param text from which the vector was parsed */
export function withoutTimelessWrites<Of extends FieldVersionVector>(vector: Of, text: string): Of {
  if (!text.includes(`"${timelessPrefix}`)) return vector;
  return mapWriteLists(vector, (list) => list.filter((each) => !each.startsWith(timelessPrefix)));
}

function mapWriteLists<Of extends FieldVersionVector>(
  vector: Of,
  change: (list: readonly FieldWriteId[]) => FieldWriteId[],
): Of {
  const { heads, members, past } = vector;
  const inner = Object.entries(members ?? {}).map(([name, each]) => [name, mapWriteLists(each, change)]);
  return { ...vector, heads: change(heads), past: change(past), members: members && Object.fromEntries(inner) };
}
