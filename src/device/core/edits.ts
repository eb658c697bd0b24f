/** Makes revisions on a device, with the same ids that a node would give them. */

import type { AttachmentStub } from '../../document/document.ts';
import { type Digest, deriveRevision, normalizedParents, type Revision } from '../../document/graph/revision.ts';
import { graphOf, isLeaf, nodeOf, type RevisionGraph, union } from '../../document/graph/revision-graph.ts';
import { canonicalJson } from '../../document/json/canonical-json.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import type { ResolvableLeaf } from '../../document/merge/resolve.ts';
import type { History } from '../../document/merge/traced-marks.ts';
import { readHistory, type Version } from '../../document/synced-document.ts';
import { type Entry, type HeldVersion, versionIn, type Writing, withGraph } from './entry.ts';

export interface Edit {
  readonly parents: readonly Revision[];
  readonly body: string;
  readonly deleted?: boolean | undefined;
  readonly attachments?: readonly AttachmentStub[] | undefined;
  readonly draft?: string | undefined;
  /** An earlier save of the draft, whose place it takes. */
  readonly replaces?: Revision | undefined;
}

export interface Edited {
  readonly entry: Entry;
  readonly rev: Revision;
}

/** As on a node that has the default limit. */
const depthMax = 256;

export const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);
export const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

/** The canonical text of a document's own members. */
export function bodyOf(document: JsonObject): string {
  const members = Object.entries(document).filter(([name, value]) => name[0] !== '_' && value !== undefined);
  return canonicalJson(Object.fromEntries(members), depthMax);
}

/** The parents of an edit that names `base`. Undefined: another edit came first. */
export function parentsFor(entry: Entry, base: string | undefined): readonly Revision[] | undefined {
  const graph = readHistory(entry.history);
  if (base !== undefined) return isLeaf(graph, base as Revision) ? [base as Revision] : undefined;
  return entry.sides > 0 ? undefined : graph.leaves.slice(0, 1).map(({ revision }) => revision);
}

export function edit(entry: Entry, wanted: Edit, writing: Writing): Edited {
  const { attachments = [], deleted = false, parents } = wanted;
  const { digest, rule, writer } = writing;
  let body = bytesOf(wanted.body);
  if (typeof rule === 'object' && !deleted) {
    const before = versionIn(entry, parents[0])?.body;
    const options = { digest, always: true, writer: `${parents[0]} ${writer}` };
    body = rule.withState(body, before === undefined ? undefined : bytesOf(before), options);
  }
  const attachmentDigests = attachments.map(({ blob, name }) => [name, blob] as const);
  // A node checks the id of a revision with several parents, and could not with a key.
  const idempotencyKey = writing.isTimed && parents.length < 2 ? writer : undefined;
  const rev = deriveRevision({ parents, deleted, body, attachmentDigests, idempotencyKey }, digest);
  return { entry: withOwn(entry, rev, { ...wanted, body: textOf(body) }, writing), rev };
}

/** Adds a revision that was made here. A merge brings its marks, and the author of the side that it continues. */
export function withOwn(
  entry: Entry,
  rev: Revision,
  made: Edit,
  writing: Writing,
  ofMerge?: Partial<HeldVersion>,
): Entry {
  const { attachments, body, deleted = false, draft, parents } = made;
  const { digest, ms, rule, user } = writing;
  const before = readHistory(entry.history);
  if (nodeOf(before, rev)) return entry;
  const node = { revision: rev, parents: normalizedParents(parents), deleted, stored: false };
  const graph = union(before, graphOf([node]));
  const endsAll = graph.leaves[0]!.deleted || undefined;
  const version: HeldVersion = { rev, body, attachments, user, ms, isOwn: true, draft, endsAll };
  const history = historyOf({ ...entry, versions: [...entry.versions, version] }, graph, digest);
  const added = ofMerge ?? {
    marks: rule && writing.merger?.marksOfOwn(history, rev, { ...writing, replaces: made.replaces }),
  };
  const versions = [...entry.versions, { ...version, ...added }];
  return withGraph({ ...entry, versions, isParty: true, unsent: [rev, ...(entry.unsent ?? [])] }, graph);
}

export function historyOf(entry: Entry, graph: RevisionGraph, digest: Digest): History {
  const contentOf = (revision: Revision) => {
    const version = versionIn(entry, revision);
    return version && leafOf(version);
  };
  return { graph, digest, contentOf, marksOf: (revision) => versionIn(entry, revision)?.marks };
}

export function leafOf({ attachments = [], body, rev }: Version): ResolvableLeaf {
  return { revision: rev, deleted: false, body: bytesOf(body), attachments, stamp: undefined };
}
