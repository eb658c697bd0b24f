/** Makes revisions on a device, with the same ids that a node would give them. */

import type { AttachmentStub } from '../../document/document.ts';
import { deriveRevision, normalizedParents, type Revision } from '../../document/graph/revision.ts';
import { graphOf, isLeaf, nodeOf, union } from '../../document/graph/revision-graph.ts';
import { canonicalJson } from '../../document/json/canonical-json.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { readHistory } from '../../document/synced-document.ts';
import { type Entry, type HeldVersion, versionIn, type Writing, withGraph } from './entry.ts';

export interface Edit {
  readonly parents: readonly Revision[];
  readonly body: string;
  readonly deleted?: boolean | undefined;
  readonly attachments?: readonly AttachmentStub[] | undefined;
  readonly draft?: string | undefined;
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
  const rev = deriveRevision({ parents, deleted, body, attachmentDigests }, digest);
  return { entry: withOwn(entry, rev, { ...wanted, body: textOf(body) }, writing), rev };
}

/** Adds a revision that was made here. */
export function withOwn(entry: Entry, rev: Revision, made: Edit, { ms, user }: Writing): Entry {
  const { attachments, body, deleted = false, draft, parents } = made;
  const before = readHistory(entry.history);
  if (nodeOf(before, rev)) return entry;
  const node = { revision: rev, parents: normalizedParents(parents), deleted, stored: false };
  const graph = union(before, graphOf([node]));
  const version: HeldVersion = { rev, body, attachments, user, ms, isOwn: true, draft };
  return withGraph(
    { ...entry, versions: [...entry.versions, version], unsent: [rev, ...(entry.unsent ?? [])] },
    graph,
  );
}
