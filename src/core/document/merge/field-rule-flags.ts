/**
 * Flags the ids of the revisions that nodes and devices make in a database with `fields`. PouchDB and CouchDB pass a
 * revision on without its tallies (tallies.ts). The flag keeps the receiver from counting its changes a second time, as
 * it would count those of an edit by PouchDB.
 */

import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import type { FieldRules } from './field-rules.ts';

const flag = '000003';
/** The start of a digest chooses the winner, and its end may have the flag of a text. */
const flagStart = 18;

/** The digest for the id of a new revision, whether it is an edit or a merge. */
export function revisionDigestUnderRules(digest: DigestFunction, rules: FieldRules | undefined): DigestFunction {
  if (rules === undefined) return digest;
  return (...bytes) => {
    const plain = digest(...bytes);
    return plain.slice(0, flagStart) + flag + plain.slice(flagStart + flag.length);
  };
}

export function wasMadeUnderFieldRules(revision: RevisionId): boolean {
  return revision.startsWith(flag, revision.indexOf('-') + 1 + flagStart);
}

/** Whether two ids are equal, or stand for one edit that was made once with rules and once without. */
export function differsOnlyInFieldRuleFlag(a: RevisionId, b: RevisionId): boolean {
  const at = a.indexOf('-') + 1 + flagStart;
  return a.slice(0, at) === b.slice(0, at) && a.slice(at + flag.length) === b.slice(at + flag.length);
}
