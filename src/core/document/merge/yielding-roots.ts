/**
 * Flags the ids of first revisions that must not replace what other people have written. Devices make them (see the device's
 * blind-creations.ts), and every replica that merges reads the flag.
 *
 * The flag begins the digest, so such a revision loses against every other one, also in PouchDB and in earlier releases. It has no
 * time either, so its values win under no rule.
 */

import type { DigestFunction, RevisionId } from '../graph/revision.ts';

export type YieldingRootKind =
  /** An app's default, which is nobody's edit. */
  | 'default'
  /** A default with a person's changes. */
  | 'edited_default'
  /** A person has created the document, and did not know that its id was taken. */
  | 'creation';

/** A default also loses against the other kinds. Zeros alone would match the padded ids of other programs. */
const flags: Readonly<Record<YieldingRootKind, string>> = {
  default: '00000000defa',
  edited_default: '00000000edde',
  creation: '00000000f125',
};

export function digestOfYieldingRoot(digest: DigestFunction, kind: YieldingRootKind): DigestFunction {
  return (...bytes) => flags[kind] + digest(...bytes).slice(flags[kind].length);
}

export function yieldingKindOf(revision: RevisionId): YieldingRootKind | undefined {
  if (!revision.startsWith('1-00000000')) return undefined;
  return (Object.keys(flags) as YieldingRootKind[]).find((kind) => revision.startsWith(flags[kind], 2));
}

export function isDefaultRevision(revision: RevisionId): boolean {
  return yieldingKindOf(revision) === 'default';
}

/** Nobody has added the numbers, items and words of such a revision, so a merge must not add them to those of another first revision. */
export function hasDefaultValues(revision: RevisionId): boolean {
  return isDefaultRevision(revision) || yieldingKindOf(revision) === 'edited_default';
}

/**
 * A default is no side of a conflict.
 * @param live the live leaves, the winner first
 */
export function supersededDefaultsAmong(live: readonly RevisionId[]): RevisionId[] {
  return live.slice(1).filter(isDefaultRevision);
}
