/**
 * Decides when a leaderless replica that lost its disk may answer reads again. `ReplicaBootstrapper` copies the data
 * and asks here.
 *
 *     N = 3, W = 2     a write is on n1 and n2, acknowledged       n2's disk is replaced
 *     R = 2 asks       n2 and n3: neither has it                   R + W > N, and still the read misses it
 *
 * So an empty replica takes writes, and counts towards W with them, but refuses reads at first. It counts towards R
 * again when it has taken everything from enough other replicas. Of the N - 1 others at most N - W lack an acknowledged
 * write, so one more than that is enough. Others that are bootstrapping themselves do not count.
 *
 * If no replica is left, the database goes on without its documents. The replicas then record the loss, and pass the
 * record on to those that bootstrap from them, so that status and backups can tell the operator.
 */

/** Number of caught-up replicas from which an empty one must have taken everything. */
export function bootstrapSourcesNeeded({ n, w }: { readonly n: number; readonly w: number }): number {
  return Math.min(n - 1, n - w + 1);
}

/** Number of replicas from which an empty one has taken everything. */
export interface BootstrapSourceCounts {
  /** Replicas that have everything they once acknowledged. */
  readonly caughtUp: number;
  /** All replicas, including those that were empty themselves. */
  readonly all: number;
}

/** Whether the replica may count towards R again. After all others were asked, no replica can have more. */
export function hasEnoughBootstrapSources(
  settings: { readonly n: number; readonly w: number },
  taken: BootstrapSourceCounts,
): boolean {
  return taken.caughtUp >= bootstrapSourcesNeeded(settings) || taken.all >= settings.n - 1;
}

/** The answer of an owner before everything is taken from it. */
export interface BootstrapSourceReport {
  readonly node: string;
  /** Whether it has caught up: it has everything that it once acknowledged. The key is part of a message. */
  readonly isWhole: boolean;
  /** Whether it has recorded that all copies were lost. */
  readonly hasLostData?: boolean;
  /** The nodes that it counts as owners. */
  readonly owners: readonly string[];
}

/** The ownership for which a replica bootstraps. */
export interface BootstrappingOwnerTenure {
  readonly owners: readonly string[];
  /** See LeaderlessReplicaSet: changes whenever the replica becomes an owner again, or loses its disk. */
  readonly since: string;
}

/** The progress of an empty replica, for as long as its ownership and the other owners stay the same. */
export class ReplicaBootstrapState {
  readonly #ownership: BootstrappingOwnerTenure;
  /** By owner from which everything was taken: whether that owner had caught up. */
  readonly #copied = new Map<string, boolean>();
  readonly #sourcesWithLoss = new Set<string>();

  constructor({ owners, since }: BootstrappingOwnerTenure) {
    this.#ownership = { owners, since };
  }

  /**
   * Whether the progress still counts. Another node in the place of an owner may have other writes, and in another place of
   * this replica the others may have confirmed writes without it.
   */
  isFor({ owners, since }: BootstrappingOwnerTenure): boolean {
    return this.#ownership.since === since && this.#ownership.owners.join() === owners.join();
  }

  /** Whether that owner may have writes that were not taken from it yet. */
  needsCopyFrom(from: string): boolean {
    return this.#copied.get(from) !== true;
  }

  /** Records that everything was taken from an owner, after it gave this answer. */
  recordCopied({ hasLostData, isWhole, node }: Omit<BootstrapSourceReport, 'owners'>): void {
    this.#copied.set(node, isWhole);
    if (hasLostData === true) this.#sourcesWithLoss.add(node);
  }

  /** Whether the earlier documents are lost, once enough was taken. @param beganEmpty whether the replica had none of them */
  isDataLost(beganEmpty: boolean): boolean {
    const hadSource = this.copiedSources().some(({ isWhole, node }) => isWhole && !this.#sourcesWithLoss.has(node));
    return !hadSource && (beganEmpty || this.#sourcesWithLoss.size > 0);
  }

  copiedSources(): readonly Omit<BootstrapSourceReport, 'owners'>[] {
    return [...this.#copied].map(([node, isWhole]) => ({ node, isWhole }));
  }

  /** Whether the replica may count towards R again, in its present place. */
  isComplete(settings: { readonly n: number; readonly w: number }, now: BootstrappingOwnerTenure): boolean {
    const caughtUp = [...this.#copied.values()].filter(Boolean).length;
    return this.isFor(now) && hasEnoughBootstrapSources(settings, { caughtUp, all: this.#copied.size });
  }
}

/** An owner that does not know `self` as one may still confirm writes without it. */
export function canBootstrapFromOwner({ owners }: Pick<BootstrapSourceReport, 'owners'>, self: string): boolean {
  return owners.includes(self);
}
