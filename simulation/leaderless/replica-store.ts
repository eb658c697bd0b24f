/**
 * One replica's documents on its simulated disk: a record for each revision, joined into graphs when the process starts. It
 * keeps the promises of the real database: only durable revisions are visible, an edit is checked against committed revisions,
 * replicated revisions are joined unchanged, and graves judge revisions that arrive for dead documents.
 */

import { compareRevisions, type RevisionId } from '../../src/core/document/graph/revision.ts';
import {
  addRevision,
  buildRevisionGraph,
  emptyRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../src/core/document/graph/revision-graph.ts';
import {
  addRevisionPath,
  derivedTombstonePathOf,
  revisionPathOf,
  revisionsMissingFromGraph,
} from '../../src/core/document/graph/revision-path.ts';
import { looksLikeDerivedTombstone, revisionTreeLeavesOf } from '../../src/core/document/graph/tree-projection.ts';
import { earliestHlcTime } from '../../src/core/document/hlc-stamp.ts';
import type { DocumentRevisionIds, MerkleBucketEntry } from '../../src/core/leaderless/bucket-entries.ts';
import {
  createDocumentGrave,
  type DeletedDocumentGrave,
  decideRevisionQuarantine,
  mergeGraveGraphs,
  reconcileWithRemoteGrave,
  trimGraphForGrave,
} from '../../src/core/leaderless/graves.ts';
import {
  documentMerkleHash,
  hashDocumentId,
  hashLeafRevisions,
  MerkleSumArray,
  merkleBucketOf,
  merkleTreeFanOut,
} from '../../src/core/leaderless/merkle-buckets.ts';
import type { TombstoneFeedEntry } from '../../src/core/leaderless/tombstone-horizon.ts';
import type { StoreOperation } from '../../src/storage/store/store.ts';
import { digest128 } from '../digest.ts';
import type { CommitOutcome, SimulatedDisk } from '../disk.ts';
import type { LeaderlessCanary } from './canaries.ts';
import type { ToldRevision } from './messages.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const bucketLevel = 4;
const nothing = new MerkleSumArray(1).hex(0);

interface Document {
  graph: RevisionGraph;
  readonly records: Map<RevisionId, ToldRevision>;
  /** The place of its last change in this replica's feed. */
  sequence: number;
  /** Computed from the present graph on the first request. */
  shown: { readonly leaves: readonly ToldRevision[]; readonly digest: string | undefined } | undefined;
}

interface DeadDocument extends TombstoneFeedEntry {
  readonly id: string;
}

/** `rejected`: some of the revisions are in quarantine. */
export type JoinOutcome = CommitOutcome | { readonly kind: 'rejected' };

export interface ReplicaStoreOptions {
  readonly disk: SimulatedDisk;
  readonly canary: LeaderlessCanary;
  /** The merge that follows from the leaves of a changed document, if there is one. */
  readonly resolveConflict: (
    id: string,
    leaves: readonly ToldRevision[],
    graph: RevisionGraph,
  ) => ToldRevision | undefined;
}

export class ReplicaStore {
  readonly #options: ReplicaStoreOptions;
  readonly #documents = new Map<string, Document>();
  readonly #graves = new Map<string, DeletedDocumentGrave>();
  readonly #quarantine = new Map<RevisionId, ToldRevision>();
  /** Sums of the hash tree by level, since the last change. */
  readonly #sums = new Map<number, ReadonlyMap<number, MerkleSumArray>>();
  #sequence = 0;

  constructor(options: ReplicaStoreOptions) {
    this.#options = options;
    const range = { from: encoder.encode('a'), to: encoder.encode('z') };
    const entries = [...options.disk.entries(range)].map(
      ({ key, value }) => [decoder.decode(key), decoder.decode(value)] as const,
    );
    // Graves are loaded first, because a document that was written anew continues from its grave.
    for (const [key, text] of entries) if (key.startsWith('grave ')) this.#load(key, text);
    for (const [key, text] of entries) if (!key.startsWith('grave ')) this.#load(key, text);
  }

  graph(id: string): RevisionGraph {
    return this.#documents.get(id)?.graph ?? emptyRevisionGraph;
  }

  /** Undefined: this replica knows at most the name of the revision. */
  value(id: string, revision: RevisionId): number | undefined {
    return this.#documents.get(id)?.records.get(revision)?.value;
  }

  grave(id: string): DeletedDocumentGrave | undefined {
    return this.#graves.get(hashDocumentId(id, digest128));
  }

  /** The last place in this replica's feed. */
  sequence(): number {
    return this.#sequence;
  }

  ids(): readonly string[] {
    return [...this.#documents.keys()];
  }

  graves(): readonly DeletedDocumentGrave[] {
    return [...this.#graves.values()];
  }

  quarantined(): readonly ToldRevision[] {
    return [...this.#quarantine.values()];
  }

  /** Leaves as CouchDB's clients see them. */
  leaves(id: string): readonly ToldRevision[] {
    const document = this.#documents.get(id);
    return document === undefined ? [] : this.#shown(id, document).leaves;
  }

  /** A grave has the digest of its tombstones. */
  digest(id: string): string | undefined {
    const document = this.#documents.get(id);
    if (document !== undefined) return this.#shown(id, document).digest;
    const grave = this.grave(id);
    return grave === undefined ? undefined : hashLeafRevisions(grave.leaves, digest128);
  }

  /** Those of the named revisions that are still here. */
  named(wanted: readonly DocumentRevisionIds[]): readonly ToldRevision[] {
    return wanted.flatMap(({ id, revisions }) =>
      this.leaves(id).filter(({ revision }) => revisions.includes(revision)),
    );
  }

  entries(buckets: readonly number[]): readonly MerkleBucketEntry[] {
    return this.#allEntries().filter((entry) => buckets.includes(merkleBucketOf(idDigestFor(entry))));
  }

  sums(level: number, indexes: readonly number[]): readonly string[] {
    const sums = this.#sums.get(level) ?? this.#sumsOf(level);
    this.#sums.set(level, sums);
    return indexes.map((index) => sums.get(index)?.hex(0) ?? nothing);
  }

  #sumsOf(level: number): ReadonlyMap<number, MerkleSumArray> {
    const sums = new Map<number, MerkleSumArray>();
    const add = (idDigest: string, contribution: string) => {
      const index = Math.floor(merkleBucketOf(idDigest) / merkleTreeFanOut ** (bucketLevel - level));
      const sum = sums.get(index) ?? new MerkleSumArray(1);
      sum.add(0, contribution);
      sums.set(index, sum);
    };
    for (const id of this.ids()) add(hashDocumentId(id, digest128), this.digest(id)!);
    for (const { idDigest, leaves } of this.#openGraves())
      add(idDigest, documentMerkleHash(idDigest, leaves, digest128));
    return sums;
  }

  /** Joins revisions. They become visible once they are durable, together with the merges that follow from them. */
  join(revisions: readonly ToldRevision[], onOutcome: (outcome: JoinOutcome) => void): void {
    const operations = revisions.map((told) => put(`doc ${told.id} ${told.revision}`, told));
    this.#options.disk.commit(operations, (outcome) => {
      if (outcome.kind === 'durable') {
        const judged = revisions.map((told) => [told, this.judge(told)] as const);
        for (const [told, decision] of judged) {
          if (decision === 'quarantine') this.#setAside(told);
          else if (decision === 'known') this.#options.disk.commit([gone(told)], () => undefined);
        }
        this.#show(judged.flatMap(([told, decision]) => (decision === 'apply' ? [told] : [])));
        if (judged.some(([, decision]) => decision === 'quarantine')) return onOutcome({ kind: 'rejected' });
      }
      onOutcome(outcome);
    });
  }

  /** A planted bug: removes all revisions that are no ancestors of a repair's leaves. */
  overwrite(revisions: readonly ToldRevision[], onOutcome: (outcome: JoinOutcome) => void): void {
    for (const id of new Set(revisions.map((told) => told.id))) {
      this.#options.disk.commit(this.#drop(id), () => undefined);
    }
    this.join(revisions, onOutcome);
  }

  /** Documents that only have tombstones, in the order of the feed. */
  tombstones({ after, through }: { readonly after: number; readonly through: number }): readonly DeadDocument[] {
    const dead = [...this.#documents].flatMap(([id, { graph, sequence }]): DeadDocument[] => {
      if (sequence <= after || sequence > through || graph.leaves.some((leaf) => !leaf.deleted)) return [];
      const leaves = this.leaves(id).filter(({ revision }) => !looksLikeDerivedTombstone(revision));
      const times = leaves.map(({ stamp }) => stamp?.ms);
      const isTimed = times.length > 0 && times.every((ms) => ms !== undefined);
      return [{ id, sequence, deletedAtMs: isTimed ? Math.max(...times) : undefined }];
    });
    return dead.sort((a, b) => a.sequence - b.sequence);
  }

  /** Forgets dead documents. Gives the tombstones of each. */
  forget(ids: readonly string[]): readonly { readonly id: string; readonly leaves: readonly RevisionId[] }[] {
    return ids.map((id) => {
      const grave = createDocumentGrave(hashDocumentId(id, digest128), this.#graveGraph(this.graph(id)));
      this.#storeGrave(grave, id, []);
      return { id, leaves: grave.leaves };
    });
  }

  /** Takes over a grave, and judges this replica's revisions of the document. */
  bury({ graph: told, idDigest }: DeletedDocumentGrave): void {
    const graph = this.#graveGraph(told);
    const id = this.ids().find((one) => hashDocumentId(one, digest128) === idDigest);
    if (id === undefined) {
      const known = this.#graves.get(idDigest)?.graph;
      return this.#storeGrave(
        createDocumentGrave(idDigest, known === undefined ? graph : mergeGraveGraphs(known, graph)),
      );
    }
    const burial = reconcileWithRemoteGrave(this.graph(id), graph);
    if (burial.kind === 'bury') {
      const live = burial.live.map(({ revision }) => revision);
      return this.#storeGrave(createDocumentGrave(idDigest, burial.grave), id, live);
    }
    const document = this.#documents.get(id)!;
    this.#sums.clear();
    document.graph = burial.graph;
    document.shown = undefined;
    this.#recordTombstones(id, document);
    const here = this.#graves.get(idDigest)?.graph;
    this.#storeGrave(createDocumentGrave(idDigest, here === undefined ? graph : mergeGraveGraphs(here, graph)));
  }

  /** Stores a grave. If `id` names its document, that is removed, and its live revisions go to quarantine. */
  #storeGrave(grave: DeletedDocumentGrave, id?: string, live: readonly RevisionId[] = []): void {
    const { graph, idDigest } = grave;
    const operations: StoreOperation[] = [put(`grave ${idDigest}`, graph.nodes)];
    if (id !== undefined) {
      for (const told of this.leaves(id)) if (live.includes(told.revision)) this.#setAside(told);
      operations.push(...this.#drop(id));
    }
    this.#sums.clear();
    this.#graves.set(idDigest, grave);
    this.#options.disk.commit(operations, () => undefined);
  }

  #graveGraph(graph: RevisionGraph): RevisionGraph {
    const kept = trimGraphForGrave(graph);
    if (!this.#options.canary.gravesWithoutPaths) return kept;
    return buildRevisionGraph(kept.leaves.map((leaf) => ({ ...leaf, parents: [] })).sort(byFallingRevision));
  }

  #shown(id: string, document: Document): NonNullable<Document['shown']> {
    if (document.shown === undefined) {
      const leaves = revisionTreeLeavesOf(document.graph, digest128).map(({ revision }) =>
        this.#told(id, document, revision),
      );
      const revisions = leaves.map(({ revision }) => revision);
      document.shown = { leaves, digest: hashLeafRevisions(revisions, digest128) };
    }
    return document.shown;
  }

  #allEntries(): readonly MerkleBucketEntry[] {
    const documents = this.ids().map((id): MerkleBucketEntry => {
      return { kind: 'document', id, leaves: this.leaves(id).map(({ revision }) => revision) };
    });
    return [...documents, ...this.#openGraves().map((grave): MerkleBucketEntry => ({ kind: 'grave', ...grave }))];
  }

  /** Graves of documents that were not written anew. */
  #openGraves(): readonly DeletedDocumentGrave[] {
    const alive = new Set(this.ids().map((id) => hashDocumentId(id, digest128)));
    return this.graves().filter(({ idDigest }) => !alive.has(idDigest));
  }

  /** Decides about a revision that arrives now. */
  judge(told: ToldRevision): 'apply' | 'known' | 'quarantine' {
    const grave = this.#documents.has(told.id) ? undefined : this.grave(told.id);
    if (grave === undefined || this.#options.canary.believesTheDead === true) return 'apply';
    const isKnown = revisionsMissingFromGraph(grave.graph, [told.revision], digest128).missing.length === 0;
    if (isKnown || looksLikeDerivedTombstone(told.revision)) return 'known';
    return decideRevisionQuarantine(told, grave.leaves);
  }

  #setAside(told: ToldRevision): void {
    this.#quarantine.set(told.revision, told);
    this.#options.disk.commit([put(`quarantine ${told.revision}`, told), gone(told)], () => undefined);
  }

  #show(revisions: readonly ToldRevision[]): void {
    for (const told of revisions) this.#add(told);
    this.resolveConflicts(new Set(revisions.map((told) => told.id)));
  }

  /**
   * Derives the merges that follow from the present leaves, in the same turn, as the database does. If a merge does not become
   * durable, it is derived again from the same leaves.
   */
  resolveConflicts(ids: Iterable<string>): void {
    for (const id of ids) {
      const merge = this.#options.resolveConflict(id, this.leaves(id), this.graph(id));
      if (merge === undefined) continue;
      this.#add(merge);
      this.#options.disk.commit([put(`doc ${id} ${merge.revision}`, merge)], () => undefined);
    }
  }

  #add(told: ToldRevision): void {
    const { id, revision, deleted, parents = [] } = told;
    const document = this.#documents.get(id) ?? this.#exhumed(id);
    this.#sums.clear();
    this.#documents.set(id, document);
    document.records.set(revision, told);
    const isNews = revisionsMissingFromGraph(document.graph, [revision], digest128).missing.length > 0;
    let { graph } = addRevisionPath(document.graph, told.path, { deleted, stored: true }, digest128);
    if (parents.length > 1) graph = addRevision(graph, { revision, parents, deleted, stored: true }).graph;
    document.graph = graph;
    document.shown = undefined;
    if (!isNews) return;
    this.#sequence += 1;
    document.sequence = this.#sequence;
  }

  /** The graph that a new revision joins: that of the grave, or an empty one. */
  #exhumed(id: string): Document {
    const graph = this.grave(id)?.graph ?? emptyRevisionGraph;
    const document = { graph, records: new Map<RevisionId, ToldRevision>(), sequence: 0, shown: undefined };
    this.#recordTombstones(id, document);
    return document;
  }

  /** Creates records for the tombstones of a grave, which has no contents. */
  #recordTombstones(id: string, { graph, records }: Document): void {
    for (const { deleted, revision } of graph.leaves) {
      if (records.has(revision)) continue;
      const path = revisionPathOf(graph, revision);
      const stamp = { ...earliestHlcTime, node: '' };
      records.set(revision, { id, revision, deleted, value: 0, stamp, path });
    }
  }

  #drop(id: string): readonly StoreOperation[] {
    const records = this.#documents.get(id)?.records.keys() ?? [];
    const operations = [...records].map((revision): StoreOperation => {
      return { kind: 'delete', key: encoder.encode(`doc ${id} ${revision}`) };
    });
    this.#sums.clear();
    this.#documents.delete(id);
    return operations;
  }

  /** A leaf with its path. A derived tombstone is made from its parent. */
  #told(id: string, { graph, records }: Document, revision: RevisionId): ToldRevision {
    const node = findRevisionGraphNode(graph, revision);
    const known = records.get(revision);
    if (known !== undefined && node !== undefined) {
      const parents = node.parents.length > 1 ? { parents: node.parents } : {};
      return { ...known, ...parents, path: revisionPathOf(graph, revision) };
    }
    const shown = revisionTreeLeavesOf(graph, digest128).find((leaf) => leaf.revision === revision)!;
    const parent = shown.derivedFrom!;
    return {
      id,
      revision,
      deleted: true,
      value: 0,
      stamp: undefined,
      path: derivedTombstonePathOf(graph, revision, parent),
    };
  }

  #load(key: string, text: string): void {
    const value: unknown = JSON.parse(text);
    if (key.startsWith('doc ')) this.#add(value as ToldRevision);
    else if (key.startsWith('grave ')) {
      const idDigest = key.slice(6);
      this.#graves.set(
        idDigest,
        createDocumentGrave(idDigest, buildRevisionGraph(value as readonly RevisionGraphNode[])),
      );
    } else if (key.startsWith('quarantine ')) {
      const told = value as ToldRevision;
      this.#quarantine.set(told.revision, told);
    }
  }
}

export function put(key: string, value: unknown): StoreOperation {
  return { kind: 'put', key: encoder.encode(key), value: encoder.encode(JSON.stringify(value)) };
}

function gone({ id, revision }: ToldRevision): StoreOperation {
  return { kind: 'delete', key: encoder.encode(`doc ${id} ${revision}`) };
}

function idDigestFor(entry: MerkleBucketEntry): string {
  return entry.kind === 'grave' ? entry.idDigest : hashDocumentId(entry.id, digest128);
}

function byFallingRevision(a: RevisionGraphNode, b: RevisionGraphNode): number {
  return compareRevisions(b.revision, a.revision);
}
