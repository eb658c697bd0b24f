/** Replicas of one document for the tests of the rule `merge`. They store, copy and compact as nodes do. */

import { markUnstored, stem } from '../../src/document/graph/graph-trimming.ts';
import { deriveRevision, type Revision } from '../../src/document/graph/revision.ts';
import { addRevision, emptyGraph, isLeaf, nodeOf } from '../../src/document/graph/revision-graph.ts';
import { addPath, pathOf, pathOfDerived } from '../../src/document/graph/revision-path.ts';
import { derivedTombstone, hasDerivedForm, treeLeaves } from '../../src/document/graph/tree-projection.ts';
import { canonicalJson } from '../../src/document/json/canonical-json.ts';
import type { JsonObject } from '../../src/document/json/json-values.ts';
import { Runs } from '../../src/document/merge/edit-marks.ts';
import { type Content, documentOf, membersOf } from '../../src/document/merge/marks.ts';
import { mergeLeaves } from '../../src/document/merge/merge-leaves.ts';
import { type History, marksOfBrought, marksOfOwn, outlinedMarks } from '../../src/document/merge/traced-marks.ts';
import { digest128 as digest } from '../../src/runtime/digest.ts';

/** `_attachments` names the content of each attachment. */
function contentOf({ _attachments = {}, ...members }: JsonObject): Content {
  const stub = { contentType: 'text/plain', length: 1, digest: 'md5-x', revpos: 1 };
  const attachments = Object.entries(_attachments as object).map(([name, blob]) => ({ ...stub, name, blob }));
  return { attachments, body: new TextEncoder().encode(canonicalJson(members, 100)) };
}

let processes = 0;

export class Replica implements History {
  readonly digest = digest;
  graph = emptyGraph;
  revisionsLimit = 1_000;
  /** The revisions that it has made by the rule. */
  readonly merges = new Set<Revision>();
  readonly #contents = new Map<Revision, Content>();
  readonly #marks = new Map<Revision, string | undefined>();
  #runs = new Runs(String(processes++));
  /** False for PouchDB, and for a node of an earlier release. */
  readonly #keepsMarks: boolean;

  constructor({ keepsMarks = true } = {}) {
    this.#keepsMarks = keepsMarks;
  }

  readonly contentOf = (revision: Revision) => this.#contents.get(revision);
  readonly marksOf = (revision: Revision) => this.#marks.get(revision);

  get live(): readonly Revision[] {
    return this.graph.leaves.filter(({ deleted }) => !deleted).map(({ revision }) => revision);
  }

  /** The winner first. Only documents with attachments have `_attachments`. */
  get sides(): readonly JsonObject[] {
    return this.live.map((revision) => {
      const { _attachments, ...members } = documentOf(membersOf(this.contentOf(revision)!));
      return Object.keys(_attachments as object).length > 0 ? { ...members, _attachments } : members;
    });
  }

  /** Writes a whole document, or deletes it. */
  put(
    document: JsonObject | undefined,
    parents = this.graph.leaves.slice(0, 1).map((leaf) => leaf.revision),
  ): Revision {
    const [content, deleted] = [contentOf(document ?? {}), document === undefined];
    const attachmentDigests = content.attachments.map(({ blob, name }) => [name, blob] as const);
    const revision = deriveRevision({ parents, deleted, body: content.body, attachmentDigests }, digest);
    this.#add(revision, parents, deleted, content);
    if (this.#keepsMarks) this.#marks.set(revision, marksOfOwn(this, revision, { digest, runs: this.#runs }));
    return revision;
  }

  change(members: JsonObject): this {
    this.put(JSON.parse(JSON.stringify({ ...this.sides[0], ...members })));
    return this;
  }

  /** Only leaves are copied, each with its tree path. The other parents of earlier merges stay unknown. */
  pull(from: Replica, withMarks = this.#keepsMarks && from.#keepsMarks): this {
    for (const { deleted, derivedFrom, revision } of treeLeaves(from.graph, digest)) {
      if (nodeOf(this.graph, revision) !== undefined && !hasDerivedForm(revision)) continue;
      const path = derivedFrom ? pathOfDerived(from.graph, revision, derivedFrom) : pathOf(from.graph, revision);
      this.graph = addPath(this.graph, path, { deleted, stored: true }, digest).graph;
      this.#contents.set(revision, from.contentOf(revision) ?? contentOf({}));
      if (hasDerivedForm(revision)) continue;
      const { parents } = nodeOf(from.graph, revision)!;
      if (withMarks) this.graph = addRevision(this.graph, { revision, parents, deleted, stored: true }).graph;
      const given = withMarks ? from.marksOf(revision) : undefined;
      if (this.#keepsMarks) this.#marks.set(revision, given ?? marksOfBrought(this, revision, this.#runs));
    }
    return this;
  }

  settle(): this {
    for (let round = 0; round < 5; round++) {
      const leaves = this.graph.leaves
        .filter(({ revision }) => !hasDerivedForm(revision))
        .map(({ deleted, revision }) => ({
          revision,
          deleted,
          stamp: undefined,
          ...this.contentOf(revision)!,
        }));
      const result = mergeLeaves({ rule: 'merge', leaves, history: this });
      if (result.kind === 'ended')
        for (const side of result.revisions) this.#add(derivedTombstone(side, digest), [side], true, contentOf({}));
      else if (result.kind === 'merged')
        for (const made of [result.revision, ...(result.further ?? [])]) {
          this.#add(made.revision, made.parents, made.deleted, made);
          if (this.#keepsMarks) this.#marks.set(made.revision, made.marks);
          this.merges.add(made.revision);
        }
      else {
        this.graph = stem(this.graph, this.revisionsLimit);
        return this;
      }
    }
    throw new Error('the rule goes on making revisions');
  }

  compact({ keepsOutlines = this.#keepsMarks } = {}): this {
    const old = [...this.#contents.keys()].filter((revision) => !isLeaf(this.graph, revision));
    for (const revision of old) this.#marks.set(revision, keepsOutlines ? outlinedMarks(this, revision) : undefined);
    for (const revision of old) this.#contents.delete(revision);
    this.graph = markUnstored(this.graph, () => false);
    return this;
  }

  restart(): void {
    this.#runs = new Runs(String(processes++));
  }

  #add(revision: Revision, parents: readonly Revision[], deleted: boolean, content: Content): void {
    this.graph = addRevision(this.graph, { revision, parents, deleted, stored: true }).graph;
    this.#contents.set(revision, content);
  }
}
