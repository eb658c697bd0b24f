/**
 * Reads from field versions who has written the text of a revision, for text-ancestry.ts. The rule `merge` may give a side the text of
 * another side in a revision with one parent. In the graph, that revision looks like a person's edit.
 */

import { generationOf, type RevisionId } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import {
  createSeenWritePredicate,
  emptyVersionVector,
  type FieldWriteId,
  generationOfWrite,
  isMergedTextWrite,
  listVersionVectorWriteIds,
  splitFieldWriteId,
  versionedSubfieldOf,
  writeIdOfRevision,
} from '../merge/field-versions.ts';
import { type DocumentHistoryReader, readStoredFieldVersions } from '../merge/traced-field-versions.ts';

export interface TextHistory extends Pick<DocumentHistoryReader, 'digest' | 'fieldVersionsOf' | 'graph'> {
  /** Gives the bodies of the sides, too, and undefined for one that is not stored. */
  readonly bodyOf: (revision: RevisionId) => JsonObject | undefined;
}

interface WriterQuery {
  readonly revision: RevisionId;
  /** The writes that this revision has seen are left out. */
  readonly since: RevisionId;
  /** Also names the writers of the texts that were replaced. */
  readonly includesPast: boolean;
}

/** The other revisions that have written the text of a revision. Undefined stands for one that is not in the graph. */
export function listTextWriters(
  history: TextHistory,
  { includesPast, revision, since }: WriterQuery,
): (RevisionId | undefined)[] {
  const own = textVectorOf(history, revision);
  const isSeen = createSeenWritePredicate(listVersionVectorWriteIds(textVectorOf(history, since)));
  const writes = includesPast ? listVersionVectorWriteIds(own) : own.heads;
  return writes
    .flatMap((write) => (isSeen(write) || isMergedTextWrite(write) ? [] : [writerOf(history, write)]))
    .filter((each) => each !== revision);
}

function textVectorOf(history: TextHistory, revision: RevisionId) {
  const vector = readStoredFieldVersions({ ...history, contentOf: () => undefined }, revision) ?? emptyVersionVector;
  return versionedSubfieldOf({ vector, value: history.bodyOf(revision), descendsFrom: () => false }, 'text').vector;
}

function writerOf({ digest, graph }: TextHistory, write: FieldWriteId): RevisionId | undefined {
  const [generation, [name]] = [generationOfWrite(write), splitFieldWriteId(write)];
  return graph.nodes.find(
    ({ revision }) => generationOf(revision) === generation && writeIdOfRevision(revision, digest) === name,
  )?.revision;
}
