/**
 * A node's replica of the one document, or that of PouchDB. It takes the steps of src/storage/database/writing/apply-writes.ts and of
 * src/storage/database/conflicts, and leaves every decision to the code of src/core/document.
 */

import type { ReplicationStrategyName } from '../../src/core/config/strategies.ts';
import { flagRevisionBodiesCompacted } from '../../src/core/document/graph/graph-trimming.ts';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { emptyRevisionGraph, isLeafRevision } from '../../src/core/document/graph/revision-graph.ts';
import { derivedTombstoneIdOf, looksLikeDerivedTombstone } from '../../src/core/document/graph/tree-projection.ts';
import {
  backdateHlcStamp,
  encodeHlcStampAuthor,
  type HlcStampAuthor,
  nextHlcTime,
} from '../../src/core/document/hlc-stamp.ts';
import type { ConflictResolution, ResolvableLeaf } from '../../src/core/document/merge/conflict-resolution.ts';
import { FieldWriteIdAllocator } from '../../src/core/document/merge/edit-field-versions.ts';
import { encodeFieldVersions } from '../../src/core/document/merge/field-versions.ts';
import { mergeByLastWriteWins, resolveByLastWriteWins } from '../../src/core/document/merge/last-write-wins.ts';
import {
  fieldVersionsAfterCompaction,
  fieldVersionsForLocalEdit,
} from '../../src/core/document/merge/recorded-field-versions.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
} from '../../src/core/document/merge/traced-field-versions.ts';
import { buildSyncedDocument, type SyncedDocument } from '../../src/core/sync/synced-document.ts';
import { decodeUtf8, encodeUtf8 } from '../../src/sdk/device/core/edits.ts';
import type { DocumentPushOfferRevision } from '../../src/sdk/device/core/push-offers.ts';
import { digest128 as digest } from '../digest.ts';
import {
  changesSince,
  editedRevision,
  emptyContent,
  type HeldDocument,
  join,
  madeRevision,
  missingOf,
  openRevisions,
  type ToldRevision,
} from '../regions/content.ts';
import { readMembers, writeMembers } from './bodies.ts';
import type { LawfulRule, ResolverFunctions } from './canaries.ts';
import type { AuthorView, PlannedEdit } from './oracles.ts';

export interface VersionedRevision extends ToldRevision {
  readonly marks?: string | undefined;
}

export interface MergingReplicaOptions {
  readonly name: string;
  /** Undefined for PouchDB. */
  readonly strategy?: ReplicationStrategyName;
  readonly rule: LawfulRule;
  readonly rules: ResolverFunctions;
  readonly nowMs: () => number;
}

const id = 'plan';

export class MergingReplica {
  readonly name: string;
  content = emptyContent;
  /** For each other replica, a sequence at which it had no news for this one. */
  readonly hasHeard = new Map<MergingReplica, number>();
  readonly #options: MergingReplicaOptions;
  readonly #fieldVersions = new Map<RevisionId, string | undefined>();
  /** A single-leader database keeps marks once a device has brought some, which has happened here for another document. */
  readonly #keepsFieldVersions: boolean;
  #runs: FieldWriteIdAllocator;
  #lives = 0;
  #resolvedSequence = 0;

  constructor(options: MergingReplicaOptions) {
    this.name = options.name;
    this.#options = options;
    this.#keepsFieldVersions = options.rule === 'merge' && options.strategy !== undefined;
    this.#runs = new FieldWriteIdAllocator(this.name);
  }

  /** Runs are all that a node keeps only in its memory. */
  restart(): void {
    this.#runs = new FieldWriteIdAllocator(`${this.name} ${++this.#lives}`);
  }

  get sides(): readonly RevisionId[] {
    return this.#leaves().flatMap(({ deleted, revision }) => (deleted ? [] : [revision]));
  }

  screen(): AuthorView {
    const isNode = this.#options.strategy !== undefined;
    const shown = this.#leaves().map(({ body }) => readMembers(decodeUtf8(body)));
    const sides = shown.slice(0, this.sides.length);
    return { author: this.name, hasClock: isNode, mayResolve: isNode, sides, tombstone: shown[0] };
  }

  edit({ deleted = false, members, of }: PlannedEdit): void {
    const { name: node, nowMs, strategy } = this.#options;
    const { sides } = this;
    const [base, ...others] = of.map((at) => sides[at]!);
    const deletes: HlcStampAuthor['deletes'] = deleted ? (sides.length > 1 ? 'side' : 'document') : undefined;
    const author = encodeHlcStampAuthor({ node, user: undefined, isArrivalTime: false, deletes });
    const stamp = strategy && { ...nextHlcTime(this.content.seen, nowMs()), node: author };
    const edit = {
      id,
      base,
      deleted,
      body: encodeUtf8(writeMembers(members)),
      ...(others.length > 0 && { sides }),
    };
    const made = editedRevision(this.content, edit, stamp)!;
    this.#write(made, () => {
      if (this.#keepsFieldVersions)
        this.#fieldVersions.set(
          made.revision,
          fieldVersionsForLocalEdit(this.#history, made.revision, { digest, runs: this.#runs }),
        );
    });
  }

  /** The leaves that the other replica lacks. PouchDB knows only trees. */
  newsFor(other: MergingReplica): readonly VersionedRevision[] {
    const leaves = openRevisions(this.content, missingOf(other.content, changesSince(this.content, 0, 1).rows));
    return this.#options.strategy && other.#options.strategy
      ? leaves.map((leaf) => ({ ...leaf, marks: this.#fieldVersions.get(leaf.revision) }))
      : leaves.map(({ parents, stamp, ...leaf }) => leaf);
  }

  take(revisions: readonly VersionedRevision[]): void {
    for (const told of revisions) {
      const { marks: fieldVersions, revision } = told;
      const wasStored = this.#document.bodies.has(revision);
      this.content = join(this.content, told);
      this.#storeFieldVersions(revision, fieldVersions, wasStored);
    }
  }

  takeFromDevice(offered: readonly (DocumentPushOfferRevision & { readonly ageMs: number | undefined })[]): void {
    const arrival = { ms: Math.floor(this.#options.nowMs()), counter: 0, node: `>${this.name}` };
    for (const { ageMs, body, deleted, marks: fieldVersions, parents, path, revision } of offered) {
      const { bodies } = this.#document;
      const nearest = path.ids
        .map((each, back) => `${path.start - back}-${each}` as RevisionId)
        .find((each) => bodies.has(each));
      const before = [...parents, ...(nearest ? [nearest] : [])].flatMap((each) => bodies.get(each)?.stamp ?? []);
      const isNew = nearest !== revision;
      const stamp = ageMs !== undefined && isNew ? backdateHlcStamp(arrival, { ageMs, deleted }, before) : arrival;
      this.#write({ id, revision, parents, path, deleted, body: encodeUtf8(body), stamp }, () =>
        this.#storeFieldVersions(revision, fieldVersions, !isNew),
      );
    }
  }

  readForDevice(): SyncedDocument {
    const { bodies, graph } = this.#document;
    return buildSyncedDocument(id, graph, (rev) => {
      const held = bodies.get(rev);
      return held && { rev, body: decodeUtf8(held.body), marks: this.#fieldVersions.get(rev) };
    });
  }

  /** Applies the rule once, if the document has changed. */
  resolveConflict(): void {
    if (this.#resolvedSequence === this.content.sequence) return;
    this.#resolvedSequence = this.content.sequence;
    const resolution = this.#resolution();
    if (resolution.kind === 'ended') for (const side of resolution.revisions) this.#end(side);
    if (resolution.kind !== 'merged') return;
    for (const { attachments, ...merge } of [resolution.revision, ...(resolution.further ?? [])])
      this.take([{ ...madeRevision(this.#document.graph, { id, ...merge }), marks: merge.marks }]);
  }

  compact(): void {
    const [document, history] = [this.#document, this.#history];
    const bodies = new Map([...document.bodies].filter(([revision]) => isLeafRevision(document.graph, revision)));
    for (const revision of this.#keepsFieldVersions ? document.bodies.keys() : [])
      if (!bodies.has(revision)) this.#fieldVersions.set(revision, fieldVersionsAfterCompaction(history, revision));
    const graph = flagRevisionBodiesCompacted(document.graph, () => false);
    this.content = { ...this.content, documents: new Map([[id, { ...document, bodies, graph }]]) };
  }

  #resolution(): ConflictResolution {
    const { rule, rules, strategy } = this.#options;
    const leaves = this.#leaves().filter(({ revision }) => !looksLikeDerivedTombstone(revision));
    const joinsAllSides = strategy === 'leaderless';
    if (this.#merges)
      return rules.mergeConflictingLeaves({ rule: 'merge', leaves, history: this.#history, joinsAllSides });
    if (rule === 'merge') return { kind: 'kept' };
    const { graph } = this.#document;
    if (joinsAllSides) return mergeByLastWriteWins(leaves, digest, graph);
    return resolveByLastWriteWins(
      leaves.filter((leaf) => !leaf.deleted || rules.deletesDocument(leaf)),
      digest,
      graph,
    );
  }

  /** The log of a single-leader database names one parent of a client's revision, and ends the other sides. */
  #write(made: ToldRevision, assignFieldVersions: () => void): void {
    const before = this.content;
    this.content = join(before, made);
    assignFieldVersions();
    if (this.#options.strategy !== 'single-leader') return;
    const { parents = [], ...logged } = made;
    this.content = join(before, logged);
    for (const side of parents.slice(1)) this.#end(side);
  }

  #end(side: RevisionId): void {
    const end = {
      id,
      revision: derivedTombstoneIdOf(side, digest),
      parents: [side],
      deleted: true,
      body: encodeUtf8('{}'),
    };
    this.content = join(this.content, madeRevision(this.#document.graph, end));
  }

  /** A revision that arrives without marks gets those that its ancestors tell. */
  #storeFieldVersions(revision: RevisionId, fieldVersions: string | undefined, wasStored: boolean): void {
    if (!this.#keepsFieldVersions || looksLikeDerivedTombstone(revision) || !this.#document.bodies.has(revision))
      return;
    if (this.#fieldVersions.get(revision) !== undefined) return;
    const found =
      fieldVersions === undefined && !wasStored
        ? deriveFieldVersionsFromAncestors(this.#history, revision, this.#runs)
        : undefined;
    this.#fieldVersions.set(revision, found ? encodeFieldVersions(found.vector) : fieldVersions);
  }

  /** In a single-leader database only devices merge. */
  get #merges(): boolean {
    const { rule, strategy } = this.#options;
    return rule === 'merge' && (strategy === 'multi-leader' || strategy === 'leaderless');
  }

  get #document(): HeldDocument {
    return this.content.documents.get(id) ?? { graph: emptyRevisionGraph, bodies: new Map(), sequence: 0 };
  }

  get #history(): DocumentHistoryReader {
    const { bodies, graph } = this.#document;
    const contentOf = (revision: RevisionId) => {
      const held = bodies.get(revision);
      return held && { body: held.body, attachments: [] };
    };
    return { graph, digest, contentOf, fieldVersionsOf: (revision) => this.#fieldVersions.get(revision) };
  }

  #leaves(): readonly ResolvableLeaf[] {
    const { bodies, graph } = this.#document;
    return graph.leaves.map(({ deleted, revision }) => ({
      revision,
      deleted,
      attachments: [],
      ...bodies.get(revision)!,
    }));
  }
}
