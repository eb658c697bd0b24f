/**
 * Flags the ids of first revisions that must not replace what other people have written: the *defaults* of an app, and a document
 * that a device has created before it knew that the id was taken. Devices make them, and every replica that merges reads the flag.
 *
 * The flag begins the digest, so such a revision loses against every other one, also in PouchDB and in earlier releases. It has no
 * time, and its counters are no differences (tallied-fields.ts). So its values are added to nothing, and win under no rule.
 */

import type { DigestFunction, RevisionId } from '../graph/revision.ts';

export type YieldingRootKind = 'default' | 'creation';

/** A default also loses against a creation. Zeros alone would match the padded ids of other programs. */
const flags: Readonly<Record<YieldingRootKind, string>> = { default: '00000000defa', creation: '00000000f125' };

export function digestOfYieldingRoot(digest: DigestFunction, kind: YieldingRootKind): DigestFunction {
  return (...bytes) => flags[kind] + digest(...bytes).slice(flags[kind].length);
}

export function isDefaultRevision(revision: RevisionId): boolean {
  return revision.startsWith(`1-${flags.default}`);
}

export function isYieldingRoot(revision: RevisionId): boolean {
  return isDefaultRevision(revision) || revision.startsWith(`1-${flags.creation}`);
}

/**
 * A default is nobody's edit, so it is no side of a conflict.
 * @param live the live leaves, the winner first
 */
export function supersededDefaultsAmong(live: readonly RevisionId[]): RevisionId[] {
  return live.slice(1).filter(isDefaultRevision);
}
