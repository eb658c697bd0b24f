/**
 * Keeps the version vectors of a merge small under `fields`, for merge-leaves.ts. A thousand people who vote at once are a
 * thousand heads, of the counter and of each object around it. One write that has seen them all takes their place.
 */

import type { DigestFunction } from '../graph/revision.ts';
import {
  digestOfString,
  type FieldVersionVector,
  type FieldWriteId,
  generationOfWrite,
  isMergedTextWrite,
  truncateFieldWriteHistory,
} from './field-versions.ts';
import { asUnverifiedWrite, isUnverifiedWrite } from './unverified-writes.ts';
import { latestWriteTime } from './write-times.ts';

const headsMax = 32;

/** @param times gets the time of each new write, which is that of the latest head that it replaces */
export function withFewHeads<Of extends FieldVersionVector>(
  vector: Of,
  times: Map<FieldWriteId, number>,
  digest: DigestFunction,
): Of {
  const { heads, past } = vector;
  const inner = Object.entries(vector.members ?? {}).map(([name, each]) => [name, withFewHeads(each, times, digest)]);
  const members = vector.members && Object.fromEntries(inner);
  if (heads.length <= headsMax) return { ...vector, members };
  // A deletion knows a crowd by the generation of its last edit, and the write of a merged text is one ahead of that.
  const last = heads.find((each) => !isMergedTextWrite(each)) ?? heads[0]!;
  const head = `${generationOfWrite(last)}-${digestOfString(heads.join(), digest).slice(0, 10)}`;
  const ms = latestWriteTime(heads, times);
  if (ms !== undefined) times.set(head, ms);
  const joint = heads.some(isUnverifiedWrite) ? asUnverifiedWrite(head) : head;
  return { ...vector, members, heads: [joint], past: truncateFieldWriteHistory([...heads, ...past]) };
}
