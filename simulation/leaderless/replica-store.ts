/**
 * One replica's documents on its simulated disk: a record for each revision, joined into graphs when the process starts. It
 * keeps the promises of the real database: only durable revisions are visible, an edit is checked against committed revisions,
 * replicated revisions are joined unchanged, and graves judge revisions that arrive for dead documents.
 */

import { compareRevisions, type Revision } from '../../src/document/graph/revision.ts';
import {
  addRevision,
  emptyGraph,
  graphOf,
  nodeOf,
  type RevisionGraph,
  type RevisionNode,
} from '../../src/document/graph/revision-graph.ts';
import { addPath, missing, pathOf, pathOfDerived } from '../../src/document/graph/revision-path.ts';
import { hasDerivedForm, treeLeaves } from '../../src/document/graph/tree-projection.ts';
import { beforeAllStamps } from '../../src/document/stamp.ts';
import type { BucketEntry, NamedRevisions } from '../../src/leaderless/core/bucket-entries.ts';
import {
  burialOf,
  type Grave,
  graveGraph,
  graveOf,
  judgeArrival,
  mergedGrave,
} from '../../src/leaderless/core/graves.ts';
import {
  bucketOf,
  contributionOf,
  digestOfLeaves,
  fanOut,
  idDigestOf,
  Sums,
} from '../../src/leaderless/core/hash-buckets.ts';
import type { Tombstone } from '../../src/leaderless/core/tombstones.ts';
import type { Operation } from '../../src/store/store.ts';
import { digest128 } from '../digest.ts';
import type { CommitOutcome, SimulatedDisk } from '../disk.ts';
import type { LeaderlessCanary } from './canaries.ts';
import type { ToldRevision } from './messages.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const bucketLevel = 4;
const nothing = new Sums(1).hex(0);

interface Document {
  graph: RevisionGraph;
  readonly records: Map<Revision, ToldRevision>;
  /** The place of its last change in this replica's feed. */
  sequence: number;
  /** Computed from the present graph on the first request. */
  shown: { readonly leaves: readonly ToldRevision[]; readonly digest: string | undefined } | undefined;
}

interface DeadDocument extends Tombstone {
  readonly id: string;
}

/** `rejected`: some of the revisions are in quarantine. */
export type JoinOutcome = CommitOutcome | { readonly kind: 'rejected' };

export interface ReplicaStoreOptions {
  readonly disk: SimulatedDisk;
  readonly canary: LeaderlessCanary;
  /** The merge that follows from the leaves of a changed document, if there is one. */
  readonly settle: (id: string, leaves: readonly ToldRevision[], graph: RevisionGraph) => ToldRevision | undefined;
}

export class ReplicaStore {
  readonly #options: ReplicaStoreOptions;
  readonly #documents = new Map<string, Document>();
  readonly #graves = new Map<string, Grave>();
  readonly #quarantine = new Map<Revision, ToldRevision>();
  /** Sums of the hash tree by level, since the last change. */
  readonly #sums = new Map<number, ReadonlyMap<number, Sums>>();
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
    return this.#documents.get(id)?.graph ?? emptyGraph;
  }

  /** Undefined: this replica knows at most the name of the revision. */
  value(id: string, revision: Revision): number | undefined {
    return this.#documents.get(id)?.records.get(revision)?.value;
  }

  grave(id: string): Grave | undefined {
    return this.#graves.get(idDigestOf(id, digest128));
  }

  /** The last place in this replica's feed. */
  sequence(): number {
    return this.#sequence;
  }

  ids(): readonly string[] {
    return [...this.#documents.keys()];
  }

  graves(): readonly Grave[] {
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
    return grave === undefined ? undefined : digestOfLeaves(grave.leaves, digest128);
  }

  /** Those of the named revisions that are still here. */
  named(wanted: readonly NamedRevisions[]): readonly ToldRevision[] {
    return wanted.flatMap(({ id, revisions }) =>
      this.leaves(id).filter(({ revision }) => revisions.includes(revision)),
    );
  }

  entries(buckets: readonly number[]): readonly BucketEntry[] {
    return this.#allEntries().filter((entry) => buckets.includes(bucketOf(idDigestFor(entry))));
  }

  sums(level: number, indexes: readonly number[]): readonly string[] {
    const sums = this.#sums.get(level) ?? this.#sumsOf(level);
    this.#sums.set(level, sums);
    return indexes.map((index) => sums.get(index)?.hex(0) ?? nothing);
  }

  #sumsOf(level: number): ReadonlyMap<number, Sums> {
    const sums = new Map<number, Sums>();
    const add = (idDigest: string, contribution: string) => {
      const index = Math.floor(bucketOf(idDigest) / fanOut ** (bucketLevel - level));
      const sum = sums.get(index) ?? new Sums(1);
      sum.add(0, contribution);
      sums.set(index, sum);
    };
    for (const id of this.ids()) add(idDigestOf(id, digest128), this.digest(id)!);
    for (const { idDigest, leaves } of this.#openGraves()) add(idDigest, contributionOf(idDigest, leaves, digest128));
    return sums;
  }

  /** Joins revisions. They become visible once they are durable, together with the merges that follow from them. */
  join(revisions: readonly ToldRevision[], settled: (outcome: JoinOutcome) => void): void {
    const operations = revisions.map((told) => put(`doc ${told.id} ${told.revision}`, told));
    this.#options.disk.commit(operations, (outcome) => {
      if (outcome.kind === 'durable') {
        const judged = revisions.map((told) => [told, this.judge(told)] as const);
        for (const [told, verdict] of judged) {
          if (verdict === 'quarantine') this.#setAside(told);
          else if (verdict === 'known') this.#options.disk.commit([gone(told)], () => undefined);
        }
        this.#show(judged.flatMap(([told, verdict]) => (verdict === 'apply' ? [told] : [])));
        if (judged.some(([, verdict]) => verdict === 'quarantine')) return settled({ kind: 'rejected' });
      }
      settled(outcome);
    });
  }

  /** A planted bug: removes all revisions that are no ancestors of a repair's leaves. */
  overwrite(revisions: readonly ToldRevision[], settled: (outcome: JoinOutcome) => void): void {
    for (const id of new Set(revisions.map((told) => told.id))) {
      this.#options.disk.commit(this.#drop(id), () => undefined);
    }
    this.join(revisions, settled);
  }

  /** Documents that only have tombstones, in the order of the feed. */
  tombstones({ after, through }: { readonly after: number; readonly through: number }): readonly DeadDocument[] {
    const dead = [...this.#documents].flatMap(([id, { graph, sequence }]): DeadDocument[] => {
      if (sequence <= after || sequence > through || graph.leaves.some((leaf) => !leaf.deleted)) return [];
      const leaves = this.leaves(id).filter(({ revision }) => !hasDerivedForm(revision));
      const times = leaves.map(({ stamp }) => stamp?.ms);
      const isTimed = times.every((ms) => ms !== undefined);
      return [{ id, sequence, deletedAtMs: isTimed ? Math.max(...times) : undefined }];
    });
    return dead.sort((a, b) => a.sequence - b.sequence);
  }

  /** Forgets dead documents. Gives the tombstones of each. */
  forget(ids: readonly string[]): readonly { readonly id: string; readonly leaves: readonly Revision[] }[] {
    return ids.map((id) => {
      const grave = graveOf(idDigestOf(id, digest128), this.#graveGraph(this.graph(id)));
      this.#settleGrave(grave, id, []);
      return { id, leaves: grave.leaves };
    });
  }

  /** Takes over a grave, and judges this replica's revisions of the document. */
  bury({ graph: told, idDigest }: Grave): void {
    const graph = this.#graveGraph(told);
    const id = this.ids().find((one) => idDigestOf(one, digest128) === idDigest);
    if (id === undefined) {
      const known = this.#graves.get(idDigest)?.graph;
      return this.#settleGrave(graveOf(idDigest, known === undefined ? graph : mergedGrave(known, graph)));
    }
    const burial = burialOf(this.graph(id), graph);
    if (burial.kind === 'bury') {
      const live = burial.live.map(({ revision }) => revision);
      return this.#settleGrave(graveOf(idDigest, burial.grave), id, live);
    }
    const document = this.#documents.get(id)!;
    this.#sums.clear();
    document.graph = burial.graph;
    document.shown = undefined;
    this.#recordTombstones(id, document);
    const here = this.#graves.get(idDigest)?.graph;
    this.#settleGrave(graveOf(idDigest, here === undefined ? graph : mergedGrave(here, graph)));
  }

  /** Stores a grave. If `id` names its document, that is removed, and its live revisions go to quarantine. */
  #settleGrave(grave: Grave, id?: string, live: readonly Revision[] = []): void {
    const { graph, idDigest } = grave;
    const operations: Operation[] = [put(`grave ${idDigest}`, graph.nodes)];
    if (id !== undefined) {
      for (const told of this.leaves(id)) if (live.includes(told.revision)) this.#setAside(told);
      operations.push(...this.#drop(id));
    }
    this.#sums.clear();
    this.#graves.set(idDigest, grave);
    this.#options.disk.commit(operations, () => undefined);
  }

  #graveGraph(graph: RevisionGraph): RevisionGraph {
    const kept = graveGraph(graph);
    if (!this.#options.canary.gravesWithoutPaths) return kept;
    return graphOf(kept.leaves.map((leaf) => ({ ...leaf, parents: [] })).sort(byFallingRevision));
  }

  #shown(id: string, document: Document): NonNullable<Document['shown']> {
    if (document.shown === undefined) {
      const leaves = treeLeaves(document.graph, digest128).map(({ revision }) => this.#told(id, document, revision));
      const revisions = leaves.map(({ revision }) => revision);
      document.shown = { leaves, digest: digestOfLeaves(revisions, digest128) };
    }
    return document.shown;
  }

  #allEntries(): readonly BucketEntry[] {
    const documents = this.ids().map((id): BucketEntry => {
      return { kind: 'document', id, leaves: this.leaves(id).map(({ revision }) => revision) };
    });
    return [...documents, ...this.#openGraves().map((grave): BucketEntry => ({ kind: 'grave', ...grave }))];
  }

  /** Graves of documents that were not written anew. */
  #openGraves(): readonly Grave[] {
    const alive = new Set(this.ids().map((id) => idDigestOf(id, digest128)));
    return this.graves().filter(({ idDigest }) => !alive.has(idDigest));
  }

  /** Decides about a revision that arrives now. */
  judge(told: ToldRevision): 'apply' | 'known' | 'quarantine' {
    const grave = this.#documents.has(told.id) ? undefined : this.grave(told.id);
    if (grave === undefined || this.#options.canary.believesTheDead === true) return 'apply';
    const isKnown = missing(grave.graph, [told.revision], digest128).missing.length === 0;
    if (isKnown || hasDerivedForm(told.revision)) return 'known';
    return judgeArrival(told, grave.leaves);
  }

  #setAside(told: ToldRevision): void {
    this.#quarantine.set(told.revision, told);
    this.#options.disk.commit([put(`quarantine ${told.revision}`, told), gone(told)], () => undefined);
  }

  #show(revisions: readonly ToldRevision[]): void {
    for (const told of revisions) this.#add(told);
    this.settle(new Set(revisions.map((told) => told.id)));
  }

  /**
   * Derives the merges that follow from the present leaves, in the same turn, as the database does. If a merge does not become
   * durable, it is derived again from the same leaves.
   */
  settle(ids: Iterable<string>): void {
    for (const id of ids) {
      const merge = this.#options.settle(id, this.leaves(id), this.graph(id));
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
    const isNews = missing(document.graph, [revision], digest128).missing.length > 0;
    let { graph } = addPath(document.graph, told.path, { deleted, stored: true }, digest128);
    if (parents.length > 1) graph = addRevision(graph, { revision, parents, deleted, stored: true }).graph;
    document.graph = graph;
    document.shown = undefined;
    if (!isNews) return;
    this.#sequence += 1;
    document.sequence = this.#sequence;
  }

  /** The graph that a new revision joins: that of the grave, or an empty one. */
  #exhumed(id: string): Document {
    const graph = this.grave(id)?.graph ?? emptyGraph;
    const document = { graph, records: new Map<Revision, ToldRevision>(), sequence: 0, shown: undefined };
    this.#recordTombstones(id, document);
    return document;
  }

  /** Creates records for the tombstones of a grave, which has no contents. */
  #recordTombstones(id: string, { graph, records }: Document): void {
    for (const { deleted, revision } of graph.leaves) {
      if (records.has(revision)) continue;
      const path = pathOf(graph, revision);
      const stamp = { ...beforeAllStamps, node: '' };
      records.set(revision, { id, revision, deleted, value: 0, stamp, path });
    }
  }

  #drop(id: string): readonly Operation[] {
    const records = this.#documents.get(id)?.records.keys() ?? [];
    const operations = [...records].map((revision): Operation => {
      return { kind: 'delete', key: encoder.encode(`doc ${id} ${revision}`) };
    });
    this.#sums.clear();
    this.#documents.delete(id);
    return operations;
  }

  /** A leaf with its path. A derived tombstone is made from its parent. */
  #told(id: string, { graph, records }: Document, revision: Revision): ToldRevision {
    const node = nodeOf(graph, revision);
    const known = records.get(revision);
    if (known !== undefined && node !== undefined) {
      const parents = node.parents.length > 1 ? { parents: node.parents } : {};
      return { ...known, ...parents, path: pathOf(graph, revision) };
    }
    const shown = treeLeaves(graph, digest128).find((leaf) => leaf.revision === revision)!;
    const parent = shown.derivedFrom!;
    return {
      id,
      revision,
      deleted: true,
      value: 0,
      stamp: undefined,
      path: pathOfDerived(graph, revision, parent),
    };
  }

  #load(key: string, text: string): void {
    const value: unknown = JSON.parse(text);
    if (key.startsWith('doc ')) this.#add(value as ToldRevision);
    else if (key.startsWith('grave ')) {
      const idDigest = key.slice(6);
      this.#graves.set(idDigest, graveOf(idDigest, graphOf(value as readonly RevisionNode[])));
    } else if (key.startsWith('quarantine ')) {
      const told = value as ToldRevision;
      this.#quarantine.set(told.revision, told);
    }
  }
}

export function put(key: string, value: unknown): Operation {
  return { kind: 'put', key: encoder.encode(key), value: encoder.encode(JSON.stringify(value)) };
}

function gone({ id, revision }: ToldRevision): Operation {
  return { kind: 'delete', key: encoder.encode(`doc ${id} ${revision}`) };
}

function idDigestFor(entry: BucketEntry): string {
  return entry.kind === 'grave' ? entry.idDigest : idDigestOf(entry.id, digest128);
}

function byFallingRevision(a: RevisionNode, b: RevisionNode): number {
  return compareRevisions(b.revision, a.revision);
}
