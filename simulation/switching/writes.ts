/**
 * The gate, and the way of a write under each strategy:
 *
 *     single-leader   the cluster's log
 *     multi-leader    the disk of the region's leader, which then pushes it to the other regions
 *     leaderless      two disks. The coordinator may stand in for an owner, and then pushes the write to the owners
 *
 * An owner forgets a deletion as soon as it has pushed it to all other owners.
 */

import { usesLogReplication, usesPullReplication } from '../../src/core/config/strategies.ts';
import { computeTombstoneHorizon } from '../../src/core/leaderless/tombstone-horizon.ts';
import { isReplicaHolder } from '../../src/core/replication/switch-state.ts';
import { strategySwitchWritePauseMsMax } from '../../src/replication/cluster/switching/core/switch-leader.ts';
import { nodeNameOfNodeId } from '../../src/replication/log/group/node-id.ts';
import type { SwitchingCatalog, SwitchingWriteRequest } from './ledger.ts';
import type { SwitchingProcess } from './node.ts';
import type { SwitchingRevision } from './replica.ts';

export type SwitchingWriteResult =
  /** `catalog`: that of the node which acknowledged the write, when the write passed its gate. */
  | { readonly kind: 'acknowledged'; readonly node: string; readonly catalog: SwitchingCatalog }
  | { readonly kind: 'refused' | 'unknown' };

type Answer = (written: SwitchingWriteResult) => void;

const writeQuorum = 2;
const answerMsMax = 500;
const retryMs = 20;
const leaderWaitMs = 3_000;

export class SwitchingWritePath {
  readonly #life: SwitchingProcess;
  /** The `close` that was in force when the process began. */
  readonly #closedAtStart: number | undefined;
  /** The `close` under which the replica takes nothing from other replicas. */
  #frozenBy: number | undefined;
  #shutSince: { readonly closed: number; readonly at: number } | undefined;
  #passed = 0;
  #storing = 0;
  /** By incarnation of the other feed: how much of this feed that one has, and until when a push is under way. */
  readonly #pushed = new Map<string, { place: number; busyUntil: number }>();
  #movesInAt = 0;

  constructor(life: SwitchingProcess) {
    this.#life = life;
    this.#closedAtStart = life.node.catalog.switching?.closed;
    this.#frozenBy = this.#closedAtStart;
  }

  /** Whether all writes that passed the gate have ended. */
  get isDrained(): boolean {
    return this.#passed === 0 && this.#life.isLogDrained;
  }

  /** Lets the replica take nothing more from other replicas, and calls back when its disk is done. */
  freeze(closed: number, done: () => void): void {
    this.#frozenBy = closed;
    this.#life.when(() => this.#storing === 0 || this.#life.node.around.bug === 'place-before-gates', done);
  }

  /** Takes a client's write, and tries again for a while when it is refused. */
  write(writing: SwitchingWriteRequest, answer: Answer, until = this.#life.now + leaderWaitMs): void {
    const life = this.#life;
    this.#begin(writing, true, (written) => {
      if (written.kind !== 'refused' || life.now > until) answer(written);
      else life.after(retryMs, () => this.write(writing, answer, until));
    });
  }

  /** Stores revisions that another replica of the database with this identity sent. Nothing is called back if it is refused. */
  take(identity: number, revisions: readonly SwitchingRevision[], done: () => void): void {
    const { around, catalog } = this.#life.node;
    const closed = catalog.switching?.closed;
    if (closed !== undefined && closed === this.#frozenBy && around.bug !== 'place-before-gates') return;
    this.store(around.bug === 'old-identity-counts' ? catalog.identity : identity, revisions, (isStored) => {
      if (isStored) done();
    });
  }

  store(identity: number, revisions: readonly SwitchingRevision[], done: (isStored: boolean) => void): void {
    const { node } = this.#life;
    if (identity !== node.catalog.identity) return done(false);
    this.#storing += 1;
    this.#life.after(node.around.delayMs(), () => {
      this.#storing -= 1;
      const isStored = identity === node.catalog.identity;
      if (isStored) node.own.add(revisions, node.catalog.placement.owners !== undefined);
      done(isStored);
    });
  }

  tend(): void {
    const { node, now } = this.#life;
    const { aside, catalog, name } = node;
    if (aside.length > 0 && now >= this.#movesInAt) {
      this.#movesInAt = now + answerMsMax;
      this.#begin({ kind: 'late', revisions: aside }, true, ({ kind }) => {
        if (kind === 'acknowledged' && node.aside === aside) node.aside = [];
      });
    }
    if (usesLogReplication(catalog.placement) || node.headOf(name) !== name) return;
    for (const other of catalog.members)
      if (other !== name && node.headOf(other) === other && isReplicaHolder(catalog.placement, other))
        this.#push(other);
    this.#forget();
  }

  #forget(): void {
    const { node, now } = this.#life;
    const { around, catalog, name, own } = node;
    const { owners } = catalog.placement;
    if (owners === undefined || !isReplicaHolder(catalog.placement, name) || this.#isShut()) return;
    const others = owners.filter((owner) => owner.node !== name);
    const pushed = others.map((owner) => this.#pushed.get(node.incarnationOf(owner.node))?.place);
    const times = { nowMs: now, horizonMs: 0 };
    const horizon = computeTombstoneHorizon({ sequence: own.feed.length, owners: pushed, checkpoints: [], ...times });
    for (const document of own.forgetThrough(horizon)) around.witness?.forgot(own.revisionsOf(document));
  }

  #push(other: string): void {
    const { node, now } = this.#life;
    const { catalog, own } = node;
    const link = this.#pushed.get(node.incarnationOf(other)) ?? {
      place: catalog.beginning?.at.place ?? 0,
      busyUntil: 0,
    };
    this.#pushed.set(node.incarnationOf(other), link);
    const place = own.feed.length;
    if (link.place >= place || now < link.busyUntil) return;
    link.busyUntil = now + answerMsMax;
    this.#send(other, catalog, own.changes(link.place), () => Object.assign(link, { place, busyUntil: 0 }));
  }

  #send(to: string, { identity }: SwitchingCatalog, revisions: readonly SwitchingRevision[], done: () => void): void {
    this.#life.request<void>(
      to,
      ['push', revisions],
      ({ writes }, answer) => writes.take(identity, revisions, answer),
      done,
    );
  }

  #isShut(): boolean {
    const { node, now } = this.#life;
    const closed = node.catalog.switching?.closed;
    if (closed === undefined) return false;
    if (this.#shutSince?.closed !== closed) this.#shutSince = { closed, at: now };
    if (node.around.bug === 'reopens-by-clock') return now - this.#shutSince.at < strategySwitchWritePauseMsMax;
    return node.around.bug !== 'gate-in-memory' || closed !== this.#closedAtStart;
  }

  #begin(writing: SwitchingWriteRequest, mayForward: boolean, answer: Answer): void {
    const life = this.#life;
    const { around } = life.node;
    const hasPassed = around.bug === 'gate-at-first-step' && !this.#isShut();
    life.after(around.delayMs(), () => {
      const since = life.now;
      life.when(
        () => hasPassed || !this.#isShut(),
        () => {
          if (life.now > since) around.witness?.held(life.node, life.now - since);
          this.#route(writing, mayForward, answer);
        },
      );
    });
  }

  #route(writing: SwitchingWriteRequest, mayForward: boolean, answer: Answer): void {
    const { catalog, machine, name } = this.#life.node;
    const leader = machine.knownLeader();
    const writer = usesLogReplication(catalog.placement)
      ? leader && nodeNameOfNodeId(leader)
      : this.#life.node.headOf(name);
    if (writer === name) return this.#pass(writing, answer);
    if (writer === undefined || !mayForward) return answer({ kind: 'refused' });
    this.#life.request(writer, ['forward', writing], ({ writes }, back) => writes.#begin(writing, false, back), answer);
  }

  #pass(writing: SwitchingWriteRequest, answer: Answer): void {
    const life = this.#life;
    const { catalog, name, own } = life.node;
    let isOver = false;
    const end = (kind: SwitchingWriteResult['kind']) => {
      if (isOver) return;
      isOver = true;
      this.#passed -= 1;
      answer(kind === 'acknowledged' ? { kind, node: name, catalog } : { kind });
      life.wake();
    };
    this.#passed += 1;
    const { identity, placement } = catalog;
    if (usesLogReplication(placement))
      return life.propose({ ...writing, identity }, (outcome) => end(outcome === 'applied' ? 'acknowledged' : outcome));
    const revisions = writing.kind === 'write' ? [own.revisionOf(writing.draft)] : writing.revisions;
    if (usesPullReplication(placement))
      return this.store(identity, revisions, (isStored) => end(isStored ? 'acknowledged' : 'refused'));
    const owners = placement.owners!.map(({ node }) => node);
    const standsIn = !owners.includes(name) && revisions[0]!.id % 2 === 0;
    let disks = 0;
    for (const replica of standsIn ? [name, ...owners] : owners)
      this.#send(replica, catalog, revisions, () => {
        disks += 1;
        if (disks === writeQuorum) end('acknowledged');
      });
    life.after(answerMsMax, () => end('unknown'));
  }
}
