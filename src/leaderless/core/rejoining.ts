/**
 * Decides when a replica that lost its disk may answer reads again.
 *
 *     N = 3, W = 2     a write is on n1 and n2, acknowledged       n2's disk is replaced
 *     R = 2 asks       n2 and n3: neither has it                   R + W > N, and still the read misses it
 *
 * So an empty replica takes writes, and counts towards W with them, but refuses reads at first. It counts towards R again when
 * it has taken everything from enough other replicas. Of the N - 1 others at most N - W lack an acknowledged write, so one more
 * than that is enough. Others that are being filled themselves do not count.
 *
 * If no replica is left, the database goes on without its documents. The replicas then note the loss, and pass the note on to those
 * that they fill, so that status and backups can tell the operator.
 */

/** Number of whole replicas from which an empty one must have taken everything. */
export function peersToRejoin({ n, w }: { readonly n: number; readonly w: number }): number {
  return Math.min(n - 1, n - w + 1);
}

/** Number of replicas from which an empty one has taken everything. */
export interface TakenFrom {
  /** Replicas that have everything they once acknowledged. */
  readonly whole: number;
  /** All replicas, including those that were empty themselves. */
  readonly all: number;
}

/** Whether the replica may count towards R again. After all others were asked, no replica can have more. */
export function mayCount(settings: { readonly n: number; readonly w: number }, taken: TakenFrom): boolean {
  return taken.whole >= peersToRejoin(settings) || taken.all >= settings.n - 1;
}

/** The answer of an owner before everything is taken from it. */
export interface AskedOwner {
  readonly node: string;
  /** Whether it has everything that it once acknowledged. */
  readonly isWhole: boolean;
  /** Whether it has noted that all copies were lost. */
  readonly hasLostData?: boolean;
  /** The nodes that it counts as owners. */
  readonly owners: readonly string[];
}

/** The place for which a replica is filled. */
export interface FilledPlace {
  readonly owners: readonly string[];
  /** See ReplicaSet: changes whenever the replica becomes an owner again, or loses its disk. */
  readonly since: string;
}

/** How an empty replica is filled, for as long as its place and the other owners stay the same. */
export class Filling {
  readonly #place: FilledPlace;
  /** By owner from which everything was taken: whether that owner was whole. */
  readonly #taken = new Map<string, boolean>();
  /** Those of these owners that have noted a loss. */
  readonly #withLoss = new Set<string>();

  constructor({ owners, since }: FilledPlace) {
    this.#place = { owners, since };
  }

  /**
   * Whether the progress still counts. Another node in the place of an owner may have other writes, and in another place of
   * this replica the others may have confirmed writes without it.
   */
  isFor({ owners, since }: FilledPlace): boolean {
    return this.#place.since === since && this.#place.owners.join() === owners.join();
  }

  /** Whether that owner may have writes that were not taken from it yet. */
  mayGain(from: string): boolean {
    return this.#taken.get(from) !== true;
  }

  /** Notes that everything was taken from an owner, after it gave this answer. */
  took({ hasLostData, isWhole, node }: Omit<AskedOwner, 'owners'>): void {
    this.#taken.set(node, isWhole);
    if (hasLostData === true) this.#withLoss.add(node);
  }

  /** Whether the earlier documents are lost, once enough was taken. @param beganEmpty whether the replica had none of them */
  findsLoss(beganEmpty: boolean): boolean {
    const hadSource = this.taken().some(({ isWhole, node }) => isWhole && !this.#withLoss.has(node));
    return !hadSource && (beganEmpty || this.#withLoss.size > 0);
  }

  taken(): readonly Omit<AskedOwner, 'owners'>[] {
    return [...this.#taken].map(([node, isWhole]) => ({ node, isWhole }));
  }

  /** Whether the replica may count towards R again, in its present place. */
  isEnough(settings: { readonly n: number; readonly w: number }, now: FilledPlace): boolean {
    const whole = [...this.#taken.values()].filter(Boolean).length;
    return this.isFor(now) && mayCount(settings, { whole, all: this.#taken.size });
  }
}

/**
 * Whether a replica may be filled from this owner. An owner that does not know `self` as one may still confirm writes without
 * it.
 */
export function mayFill({ owners }: Pick<AskedOwner, 'owners'>, self: string): boolean {
  return owners.includes(self);
}
