/** Replicas of one document for the tests of the rule `merge`. They store, copy and compact as nodes do. */

import { attachmentKeyOf, contentTypesKeyOf } from '../../src/core/document/attachment-values.ts';
import type { AttachmentStub } from '../../src/core/document/document.ts';
import { flagRevisionBodiesCompacted, stemRevisionGraph } from '../../src/core/document/graph/graph-trimming.ts';
import { deriveRevisionId, generationOf, type RevisionId } from '../../src/core/document/graph/revision.ts';
import {
  addRevision,
  emptyRevisionGraph,
  findRevisionGraphNode,
  isLeafRevision,
} from '../../src/core/document/graph/revision-graph.ts';
import {
  addRevisionPath,
  derivedTombstonePathOf,
  revisionPathOf,
} from '../../src/core/document/graph/revision-path.ts';
import {
  derivedTombstoneIdOf,
  looksLikeDerivedTombstone,
  revisionTreeLeavesOf,
} from '../../src/core/document/graph/tree-projection.ts';
import { canonicalJson } from '../../src/core/document/json/canonical-json.ts';
import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import type { FieldMergeRule } from '../../src/core/document/merge/conflict-resolution.ts';
import { FieldWriteIdAllocator } from '../../src/core/document/merge/edit-field-versions.ts';
import { revisionDigestUnderRules } from '../../src/core/document/merge/field-rule-flags.ts';
import type { FieldRules } from '../../src/core/document/merge/field-rules.ts';
import { parseRevisionBody, type RevisionBodyAndAttachments } from '../../src/core/document/merge/field-versions.ts';
import { mergeConflictingLeaves } from '../../src/core/document/merge/merge-leaves.ts';
import {
  fieldVersionsAfterCompaction,
  fieldVersionsForForeignRevision,
  fieldVersionsForLocalEdit,
} from '../../src/core/document/merge/recorded-field-versions.ts';
import type { DocumentHistoryReader } from '../../src/core/document/merge/traced-field-versions.ts';
import { sha256Digest128 as digest } from '../../src/core/runtime/digest.ts';

const usualType = 'text/plain';

/** `_attachments` names the content of each attachment, and may give its type after a semicolon. */
function contentOf(
  { _attachments = {}, ...fields }: JsonObject,
  revpos = 1,
  inherited: readonly AttachmentStub[] = [],
): RevisionBodyAndAttachments {
  const attachments = Object.entries(_attachments as Record<string, string>).map(([name, file]) => {
    const [blob = '', contentType = usualType] = file.split(';');
    const stub = { name, blob, contentType, length: 1, digest: 'md5-x', revpos };
    return inherited.find((each) => attachmentKeyOf(each) === attachmentKeyOf(stub)) ?? stub;
  });
  return { attachments, body: new TextEncoder().encode(canonicalJson(fields, 100)) };
}

let processes = 0;

/** A request with an idempotency key. */
interface KeyedRequest {
  readonly key: string;
  readonly follows?: RevisionId | undefined;
}

export class MergingTestReplica implements DocumentHistoryReader {
  readonly digest = digest;
  graph = emptyRevisionGraph;
  revisionsLimit = 1_000;
  rules: FieldRules | undefined;
  /** The time of its next edit. */
  nowMs = 0;
  /** The revisions that it has made by the rule. */
  readonly merges = new Set<RevisionId>();
  readonly #contents = new Map<RevisionId, RevisionBodyAndAttachments>();
  readonly #fieldVersions = new Map<RevisionId, string | undefined>();
  readonly #times = new Map<RevisionId, number | undefined>();
  readonly #name = String(processes++);
  #runs = new FieldWriteIdAllocator(String(processes++));
  /** False for PouchDB, for a node of an earlier release, and for a replica that has not heard of the rule. */
  keepsFieldVersions: boolean;
  /** It has the field versions only of live leaves when it edits, so it begins new ones where a node would go on. */
  isDevice = false;

  constructor({ keepsFieldVersions = true, rules = undefined as FieldRules | undefined } = {}) {
    this.rules = rules;
    this.keepsFieldVersions = keepsFieldVersions;
  }

  readonly contentOf = (revision: RevisionId) => this.#contents.get(revision);
  readonly fieldVersionsOf = (revision: RevisionId) => this.#fieldVersions.get(revision);
  readonly timeOf = (revision: RevisionId) => this.#times.get(revision);

  get live(): readonly RevisionId[] {
    return this.graph.leaves.filter(({ deleted }) => !deleted).map(({ revision }) => revision);
  }

  /** The winner first. Only documents with attachments have `_attachments`. */
  get sides(): readonly JsonObject[] {
    return this.live.map((revision) => {
      const content = this.contentOf(revision)!;
      const files = content.attachments.map(({ blob, contentType, name }) => [
        name,
        contentType === usualType ? blob : `${blob};${contentType}`,
      ]);
      return { ...parseRevisionBody(content), ...(files.length > 0 && { _attachments: Object.fromEntries(files) }) };
    });
  }

  /** Writes a whole document, or deletes it. */
  put(
    document: JsonObject | undefined,
    parents: readonly RevisionId[] = this.graph.leaves.slice(0, 1).map((leaf) => leaf.revision),
    request?: KeyedRequest,
  ): RevisionId {
    const revpos = parents[0] ? generationOf(parents[0]) + 1 : 1;
    const inherited = parents[0] && this.contentOf(parents[0])?.attachments;
    const [content, deleted] = [contentOf(document ?? {}, revpos, inherited), document === undefined];
    const attachmentDigests = content.attachments.map(({ blob, name }) => [name, blob] as const);
    const idempotencyKey =
      request?.key ??
      (this.rules && this.#name) ??
      contentTypesKeyOf(
        content.attachments,
        parents.map((parent) => this.contentOf(parent)?.attachments ?? []),
      );
    const edit = { parents, deleted, body: content.body, attachmentDigests, idempotencyKey };
    const revision = deriveRevisionId(edit, revisionDigestUnderRules(digest, this.rules));
    const { live } = this;
    this.#add(revision, parents, deleted, content);
    if (!this.keepsFieldVersions) return revision;
    const author = { digest, runs: this.#runs, isRepeatable: request !== undefined, follows: request?.follows };
    this.#times.set(revision, this.nowMs);
    const ofDevice = {
      ...this,
      contentOf: (each: RevisionId) => (each === revision || live.includes(each) ? this.contentOf(each) : undefined),
      fieldVersionsOf: (each: RevisionId) => (live.includes(each) ? this.fieldVersionsOf(each) : undefined),
    };
    this.#fieldVersions.set(revision, fieldVersionsForLocalEdit(this.isDevice ? ofDevice : this, revision, author));
    return revision;
  }

  change(fields: JsonObject): this {
    this.put(JSON.parse(JSON.stringify({ ...this.sides[0], ...fields })));
    return this;
  }

  /** Only leaves are copied, each with its tree path. The other parents of earlier merges stay unknown. */
  pull(from: MergingTestReplica, withFieldVersions = this.keepsFieldVersions && from.keepsFieldVersions): this {
    for (const { deleted, derivedFrom, revision } of revisionTreeLeavesOf(from.graph, digest)) {
      if (findRevisionGraphNode(this.graph, revision) !== undefined && !looksLikeDerivedTombstone(revision)) continue;
      const path = derivedFrom
        ? derivedTombstonePathOf(from.graph, revision, derivedFrom)
        : revisionPathOf(from.graph, revision);
      this.graph = addRevisionPath(this.graph, path, { deleted, stored: true }, digest).graph;
      this.#contents.set(revision, from.contentOf(revision) ?? contentOf({}));
      if (looksLikeDerivedTombstone(revision)) continue;
      const { parents } = findRevisionGraphNode(from.graph, revision)!;
      if (withFieldVersions) this.graph = addRevision(this.graph, { revision, parents, deleted, stored: true }).graph;
      const given = withFieldVersions ? from.fieldVersionsOf(revision) : undefined;
      if (withFieldVersions) this.#times.set(revision, from.timeOf(revision));
      if (this.keepsFieldVersions)
        this.#fieldVersions.set(revision, fieldVersionsForForeignRevision(this, revision, this.#runs, given));
    }
    return this;
  }

  resolveConflicts(rule: FieldMergeRule = 'merge'): this {
    for (let round = 0; round < 5; round++) {
      const leaves = this.graph.leaves
        .filter(({ revision }) => !looksLikeDerivedTombstone(revision))
        .map(({ deleted, revision }) => ({
          revision,
          deleted,
          stamp: undefined,
          ...this.contentOf(revision)!,
        }));
      const result = mergeConflictingLeaves({ rule, leaves, history: this });
      if (result.kind === 'ended')
        for (const side of result.revisions) this.#add(derivedTombstoneIdOf(side, digest), [side], true, contentOf({}));
      else if (result.kind === 'merged')
        for (const made of [result.revision, ...(result.further ?? [])]) {
          this.#add(made.revision, made.parents, made.deleted, made);
          if (this.keepsFieldVersions) this.#fieldVersions.set(made.revision, made.marks);
          this.merges.add(made.revision);
        }
      else {
        this.graph = stemRevisionGraph(this.graph, this.revisionsLimit);
        return this;
      }
    }
    throw new Error('the rule goes on making revisions');
  }

  compact({ keepsOutlines = this.keepsFieldVersions } = {}): this {
    const old = [...this.#contents.keys()].filter((revision) => !isLeafRevision(this.graph, revision));
    for (const revision of old)
      this.#fieldVersions.set(revision, keepsOutlines ? fieldVersionsAfterCompaction(this, revision) : undefined);
    for (const revision of old) this.#contents.delete(revision);
    this.graph = flagRevisionBodiesCompacted(this.graph, () => false);
    return this;
  }

  restart(): void {
    this.#runs = new FieldWriteIdAllocator(String(processes++));
  }

  #add(
    revision: RevisionId,
    parents: readonly RevisionId[],
    deleted: boolean,
    content: RevisionBodyAndAttachments,
  ): void {
    this.graph = addRevision(this.graph, { revision, parents, deleted, stored: true }).graph;
    this.#contents.set(revision, content);
  }
}
