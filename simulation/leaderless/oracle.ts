/** Facts that the world knows and no replica does: all revisions with their ancestors, and all lost disks. */

import { formatRevisionId, type RevisionId } from '../../src/core/document/graph/revision.ts';
import type { LeaderlessOwnerNode } from '../../src/storage/database/model.ts';
import type { SimulatedWorld } from '../world.ts';
import type { ToldRevision } from './messages.ts';

export interface ForgottenDocument {
  readonly id: string;
  readonly leaves: readonly RevisionId[];
  readonly node: string;
  readonly at: number;
  /** Age of the newest of these revisions. */
  readonly ageMs: number;
}

/** The loss of a replica's data. */
export interface ReplicaDataLoss {
  readonly node: string;
  readonly at: number;
  /** Whether the node is gone for good, so that its answers do not count any more. Otherwise only its disk was lost. */
  readonly isGone: boolean;
  /** The time at which the replica, or the one in its place, was filled again. */
  until: number;
}

interface Placed {
  readonly at: number;
  readonly owners: readonly LeaderlessOwnerNode[];
  readonly members: readonly string[];
}

export class LeaderlessOracle {
  readonly #world: SimulatedWorld;
  readonly #parents = new Map<RevisionId, readonly RevisionId[]>();
  readonly #lineages = new Map<RevisionId, ReadonlySet<RevisionId>>();
  readonly #madeAt = new Map<RevisionId, number>();
  readonly forgottenDocuments: ForgottenDocument[] = [];
  /** Whether all wall clocks are right, except for their drift. */
  areClocksRight = true;
  readonly #excuses = new Set<{ readonly id: string }>();
  readonly losses: ReplicaDataLoss[] = [];
  readonly #placements: Placed[] = [];

  constructor(world: SimulatedWorld) {
    this.#world = world;
  }

  /** Records a new revision. Several replicas may make the same merge. */
  made(told: ToldRevision, node: string): void {
    const { path, revision, parents } = told;
    const parent = path.ids[1];
    // A merge is as old as the newest write that it settles, even if replicas learn of the writes later.
    const parentTimes =
      parents !== undefined && parents.length > 1 ? parents.map((each) => this.#madeAt.get(each)) : [];
    const madeAt = parentTimes.reduce<number>((last, at = 0) => Math.max(last, at), 0) || this.#world.now();
    if (!this.#madeAt.has(revision)) this.#madeAt.set(revision, madeAt);
    this.#parents.set(revision, parents ?? (parent === undefined ? [] : [formatRevisionId(path.start - 1, parent)]));
    this.#world.note(node, 'made', { id: told.id, revision, deleted: told.deleted });
  }

  /**
   * Excuses a document, because an owner lacks a revision and no node could store a hint for it. The returned function takes
   * that back.
   */
  excuse(id: string): () => void {
    const excuse = { id };
    this.#excuses.add(excuse);
    return () => this.#excuses.delete(excuse);
  }

  excused(): ReadonlySet<string> {
    return new Set([...this.#excuses].map(({ id }) => id));
  }

  forgotten(id: string, leaves: readonly RevisionId[], node: string): void {
    const at = this.#world.now();
    const madeAt = leaves.map((leaf) => this.#madeAt.get(leaf) ?? 0);
    this.forgottenDocuments.push({ id, leaves, node, at, ageMs: (at - Math.max(...madeAt)) / 1_000 });
    this.#world.note(node, 'forgot', { id, leaves });
  }

  lost(node: string, { isGone }: Pick<ReplicaDataLoss, 'isGone'>): void {
    // The data of a removed node was lost at its removal, so a later loss of its disk does not count.
    if (!isGone && !this.wasMember(node, this.#world.now())) return;
    if (isGone && this.losses.some((loss) => loss.isGone && loss.node === node && this.#isOpen(loss))) return;
    this.losses.push({ node, at: this.#world.now(), isGone, until: Number.POSITIVE_INFINITY });
  }

  /**
   * Records that a replica was filled since it became an owner. It then has the data of the owners whose place it took, unless
   * it does not know that it was replaced itself.
   */
  whole(node: string, since: string): void {
    const { members, owners } = this.placementAt(this.#world.now());
    const own = owners.find((owner) => owner.node === node);
    // The rest of the text names the disk, if that has forgotten writes.
    const [joined] = since.split('#');
    if (own === undefined || (own.joined ?? '') !== joined || !members.includes(node)) return;
    for (const loss of this.losses) {
      const isOfPlace = loss.node === node || own.replaced?.includes(loss.node) === true;
      if (isOfPlace && this.#isOpen(loss)) loss.until = this.#world.now();
    }
  }

  /** Number of replicas that are not filled again yet. */
  openLosses(): number {
    return new Set(this.losses.filter((loss) => this.#isOpen(loss)).map(({ node }) => node)).size;
  }

  isLost(node: string): boolean {
    return this.losses.some((loss) => loss.node === node && this.#isOpen(loss));
  }

  /** Records a decision of the group. */
  placed(owners: readonly LeaderlessOwnerNode[], members: readonly string[]): void {
    this.#placements.push({ at: this.#world.now(), owners, members });
  }

  /** The owners of the database at that time, and the members that others could ask. */
  placementAt(at: number): Omit<Placed, 'at'> {
    return this.#placements.findLast((placed) => placed.at <= at)!;
  }

  wasOwner(node: string, at: number): boolean {
    return this.placementAt(at).owners.some((owner) => owner.node === node);
  }

  wasMember(node: string, at: number): boolean {
    return this.placementAt(at).members.includes(node);
  }

  /** Whether `revision` is one of `of`, or an ancestor of one. */
  isKnownTo(revision: RevisionId, of: readonly RevisionId[]): boolean {
    return of.some((one) => this.#lineage(one).has(revision));
  }

  #isOpen({ until }: ReplicaDataLoss): boolean {
    return until === Number.POSITIVE_INFINITY;
  }

  /** A revision and all its ancestors. */
  #lineage(revision: RevisionId): ReadonlySet<RevisionId> {
    const known = this.#lineages.get(revision);
    if (known !== undefined) return known;
    const lineage = new Set<RevisionId>([revision]);
    for (const parent of this.#parents.get(revision) ?? []) {
      for (const ancestor of this.#lineage(parent)) lineage.add(ancestor);
    }
    if (this.#parents.has(revision)) this.#lineages.set(revision, lineage);
    return lineage;
  }
}
