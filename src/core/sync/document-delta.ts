/**
 * Encodes a changed document for the devices that have its former state, and decodes it there. A node's batches of changes use it.
 * The history has only the new generations, and each version may be a delta (revision-delta.ts).
 *
 *     {"id":"tea","versions":[{"rev":"42-b…","user":"anna","base":"41-a…","body":[8,-1,"12"],"checksum":"5f1c09a2b3d4"}]}
 *
 * Without `history`, `sides` and `cut`, the only version is a child of its base. Decoding gives a document as `_sync` sends it.
 */

import { revisionWithAncestors } from '../document/graph/ancestors.ts';
import { type DigestFunction, generationOf, type RevisionId } from '../document/graph/revision.ts';
import { countRevisionsAboveGeneration, findRevisionGraphNode } from '../document/graph/revision-graph.ts';
import {
  decodeRevisionDelta,
  encodeRevisionDelta,
  type RevisionContent,
  type RevisionDelta,
} from './revision-delta.ts';
import {
  formatRevisionHistory,
  parseRevisionHistory,
  type SyncedDocument,
  type SyncedRevision,
} from './synced-document.ts';

type VersionFacts = Omit<SyncedRevision, 'body' | 'marks'>;
type VersionDelta = VersionFacts & RevisionDelta;

export interface DocumentDelta extends Partial<Omit<SyncedDocument, 'versions'>> {
  readonly id: string;
  readonly versions: readonly (SyncedRevision | VersionDelta)[];
}

/** @param former what the receivers have of the document. Its history needs only the leaves */
export function encodeDocumentDelta(
  document: SyncedDocument,
  former: Pick<SyncedDocument, 'history' | 'versions'>,
  digest: DigestFunction,
): DocumentDelta {
  const versions = document.versions.map((version) => {
    const { body, marks, ...facts } = version;
    const base = former.versions.find(({ rev }) => rev === version.rev) ?? former.versions[0];
    const delta = base && encodeRevisionDelta(base, { body, marks }, digest);
    return delta ? { ...facts, ...delta } : version;
  });
  const short = { ...document, ...newGenerationsOf(document, former.history), versions };
  const [only] = versions;
  const implied = versions.length === 1 && only && 'base' in only ? historyOfChild(only) : undefined;
  return implied?.history === short.history && implied.cut === short.cut ? { id: document.id, versions } : short;
}

/**
 * Undefined on any doubt.
 * @param contentOf what the receiver has of this document
 * @param substituteFor what may stand for a version that cannot be decoded, if the receiver does not need the sender's content
 */
export function decodeDocumentDelta(
  delta: DocumentDelta,
  contentOf: (revision: RevisionId) => RevisionContent | undefined,
  digest: DigestFunction,
  substituteFor?: (facts: VersionFacts) => readonly SyncedRevision[] | undefined,
): SyncedDocument | undefined {
  const versions: SyncedRevision[] = [];
  for (const version of delta.versions) {
    const decoded = 'base' in version ? decodeVersion(version, contentOf, digest, substituteFor) : [version];
    if (decoded === undefined) return undefined;
    versions.push(...decoded);
  }
  const shape = delta.history === undefined ? historyOfChild(delta.versions[0] as VersionDelta) : delta;
  return { id: delta.id, ...shape, versions } as SyncedDocument;
}

/** The author of a revision has it, and may have dropped its base. */
function decodeVersion(
  version: VersionDelta,
  contentOf: (revision: RevisionId) => RevisionContent | undefined,
  digest: DigestFunction,
  substituteFor?: (facts: VersionFacts) => readonly SyncedRevision[] | undefined,
): readonly SyncedRevision[] | undefined {
  const { base, body, checksum, marks, yjs, ...facts } = version;
  const [ofBase, own] = [contentOf(base), contentOf(version.rev)];
  const unchanged = { base, body: [], checksum, marks: typeof marks === 'object' ? [] : marks };
  const content =
    (ofBase && decodeRevisionDelta(ofBase, version, digest)) ?? (own && decodeRevisionDelta(own, unchanged, digest));
  return content ? [{ ...facts, ...content }] : substituteFor?.(facts);
}

function historyOfChild({ base, rev }: VersionDelta): Pick<SyncedDocument, 'cut' | 'history' | 'sides'> {
  return { history: `${rev}<${base}`, sides: 1, cut: generationOf(base) };
}

/** The history from the oldest revision that is a side or new to the receivers. */
function newGenerationsOf(
  { cut, history, sides, versions }: SyncedDocument,
  formerHistory: string,
): Pick<SyncedDocument, 'cut' | 'history'> {
  const former = parseRevisionHistory(formerHistory);
  const graph = parseRevisionHistory(history);
  const known = former.leaves.map(({ revision }) => revisionWithAncestors(graph, revision));
  const isNew = (revision: RevisionId) =>
    !findRevisionGraphNode(former, revision) && !known.some((past) => past.has(revision));
  const needed = [
    graph.nodes.findLast(({ revision }) => isNew(revision))?.revision,
    graph.leaves[0]?.revision,
    ...versions.slice(0, sides).map(({ rev }) => rev),
  ].filter((revision) => revision !== undefined);
  const below = needed.reduce((oldest, revision) => Math.min(oldest, generationOf(revision)), Infinity) - 1;
  if (needed.length === 0 || below <= (cut ?? 0)) return { cut, history };
  const nodes = graph.nodes.slice(0, countRevisionsAboveGeneration(graph.nodes, below));
  return { cut: below, history: formatRevisionHistory(nodes) };
}
