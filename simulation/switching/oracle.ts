/**
 * The checkers of switching.
 *
 * - `durability`: a database begins with every write that a member acknowledged under an earlier one, and in the end every holder
 *   also has the writes of nodes that were away.
 * - `equality`: the replicas of a database begin equal, change by change. Those of a single-leader database stay so.
 * - `linearizability`: a read shows every write that was acknowledged before it, if either of them met a single-leader database.
 *   There a late write never wins.
 * - `feeds`: a reader that changes nodes and databases skips no change.
 * - `phones`: a phone that has synced has every change of that node, however many switches it has missed.
 * - `graves`: a revision that a forgotten deletion had ended is alive nowhere, on no holder and on no phone that has synced.
 * - `pause`: while the leader lives, no write waits at a gate for longer than promised.
 */

import { usesLogReplication, usesPullReplication } from '../../src/core/config/strategies.ts';
import { isReplicaHolder } from '../../src/core/replication/switch-state.ts';
import type { Violation } from '../history.ts';
import type { SimulatedWorld } from '../world.ts';
import type { SwitchingCatalog, SwitchingLedgerEntry } from './ledger.ts';
import type { SwitchingNode, SwitchingObserver } from './node.ts';
import type { SwitchingPhone } from './phone.ts';
import type { SwitchingReplica, SwitchingRevision } from './replica.ts';

interface Acknowledged {
  readonly id: number;
  readonly node: string;
  readonly catalog: SwitchingCatalog;
}

export class SwitchingOracle implements SwitchingObserver {
  readonly acknowledged: Acknowledged[] = [];
  readonly violations: Violation[] = [];
  /** The last command that any node has applied. */
  latest: SwitchingLedgerEntry | undefined;
  /** Undefined: there are faults, so no pause is promised. */
  pauseMsMax: number | undefined;
  /** A node that is stopped, and whose own writes may therefore wait longer. */
  frozen: SwitchingNode | undefined;
  onNews: (link: SwitchingLedgerEntry) => void = () => undefined;
  readonly #world: SimulatedWorld;
  readonly #origins: ReadonlyMap<number, SwitchingReplica>;
  /** `identity node` for each node that was no member at some time of a database. */
  readonly #absences = new Set<string>();
  readonly #names: readonly string[];
  /** The revisions of documents that a replica has forgotten, by id. */
  readonly #forgotten = new Map<number, SwitchingRevision>();
  /** The ids of the revisions that phones have sent. */
  readonly #offered = new Set<number>();

  constructor(world: SimulatedWorld, names: readonly string[], origins: ReadonlyMap<number, SwitchingReplica>) {
    this.#world = world;
    this.#names = names;
    this.#origins = origins;
  }

  applied({ name, own }: SwitchingNode, link: SwitchingLedgerEntry): void {
    const { identity, members, placement } = link.catalog;
    if (
      identity === link.number &&
      isReplicaHolder(placement, name) &&
      !isSame(own.feed, this.#origins.get(identity)!.feed)
    )
      this.report('equality', `${name} begins the database ${identity} with another feed`);
    const late = link.command.kind === 'late' ? link.command.revisions : [];
    const winner = late.find(({ document, id }) => own.leaves(document)[0]?.id === id && !this.#offered.has(id));
    if (usesLogReplication(placement) && winner !== undefined && !this.#origins.get(identity)!.has(winner.id))
      this.report('linearizability', `the late write ${winner.id} wins at ${name}`);
    if (link.number <= (this.latest?.number ?? 0)) return;
    this.latest = link;
    for (const node of this.#names) if (!members.includes(node)) this.#absences.add(`${identity} ${node}`);
    this.onNews(link);
  }

  held(node: SwitchingNode, ms: number): void {
    if (ms > (this.pauseMsMax ?? ms) && node !== this.frozen)
      this.report('pause', `a write waited ${Math.round(ms)} ms at the gate of ${node.name}`);
  }

  /** @param before how many writes were acknowledged when the read began */
  read({ catalog, name, own }: SwitchingNode, before: number): void {
    const { identity, placement } = catalog;
    const missed = this.acknowledged
      .slice(0, before)
      .find(
        (write) =>
          !own.has(write.id) &&
          (usesLogReplication(placement) || usesLogReplication(write.catalog.placement)) &&
          !this.#isLate(write),
      );
    if (missed !== undefined && !this.#absences.has(`${identity} ${name}`))
      this.report('linearizability', `a read at ${name} lacks the write ${missed.id}`);
  }

  forgot(revisions: readonly SwitchingRevision[]): void {
    for (const revision of revisions) this.#forgotten.set(revision.id, revision);
  }

  offered(revisions: readonly SwitchingRevision[]): void {
    for (const { id } of revisions) this.#offered.add(id);
  }

  synced({ name, own }: SwitchingNode, phone: SwitchingPhone): void {
    const skipped = own.changes().find(({ id }) => !phone.own.has(id));
    if (skipped !== undefined) this.report('phones', `a phone at ${name} skipped the write ${skipped.id}`);
  }

  /** A reader has come to the end of a feed. It has no checkpoint, so a document may have been forgotten before it got there. */
  followed({ name, own }: SwitchingNode, seen: ReadonlySet<number>): void {
    const skipped = own.changes().find(({ id }) => !seen.has(id) && !this.#forgotten.has(id));
    if (skipped !== undefined) this.report('feeds', `a reader at ${name} skipped the write ${skipped.id}`);
  }

  /** All faults are over, and the nodes have had time. */
  end(nodes: readonly SwitchingNode[], phones: readonly SwitchingPhone[]): void {
    const holders = nodes.filter(({ catalog, name }) => isReplicaHolder(catalog.placement, name));
    for (const write of this.acknowledged) {
      const words = `the write ${write.id} that ${write.node} acknowledged`;
      for (const [identity, origin] of this.#origins)
        if (identity > write.catalog.identity && !origin.has(write.id) && !this.#isLate(write))
          this.report('durability', `the database ${identity} began without ${words}`);
      for (const { name, own } of holders) if (!own.has(write.id)) this.report('durability', `${name} lacks ${words}`);
    }
    for (const { catalog, name, own } of holders)
      if (usesLogReplication(catalog.placement) && !isSame(own.feed, holders[0]!.own.feed))
        this.report('equality', `${name} and ${holders[0]!.name} count the changes of one log differently`);
    for (const { name, own } of holders) this.#mustShowNoDead(name, own);
    for (const { own, unsent } of phones) {
      this.#mustShowNoDead('a phone', own);
      if (unsent.length > 0) this.report('liveness', `no node takes the edit ${unsent[0]!.id} of a phone`);
    }
  }

  #mustShowNoDead(name: string, replica: SwitchingReplica): void {
    for (const { document, id, isBranch, isDeletion } of this.#forgotten.values())
      if (!isBranch && !isDeletion && replica.leaves(document).some((leaf) => leaf.id === id))
        this.report('graves', `${name} shows the write ${id}, whose deletion was forgotten`);
  }

  /** Keeps the first violation of each checker. */
  report(checker: string, message: string): void {
    if (this.violations.every((known) => known.checker !== checker))
      this.violations.push({ checker, message, at: this.#world.now() });
  }

  /** Whether the write was on the disk of one node alone, which the leader may not have asked. */
  #isLate({ catalog, node }: Acknowledged): boolean {
    return usesPullReplication(catalog.placement) && this.#absences.has(`${catalog.identity} ${node}`);
  }
}

function isSame(left: readonly SwitchingRevision[], right: readonly SwitchingRevision[]): boolean {
  return left.length === right.length && left.every(({ id }, at) => id === right[at]!.id);
}
