/** A phone: the cores of src/sdk/device, with a simulated line and storage in place of the drivers that need a browser. */

import { portableDigest128 } from '../../src/sdk/client/ids/sha256.ts';
import {
  awaitsAnswerById,
  type DeviceEntryChange,
  type DeviceWriteContext,
  hasUnsentRevisions,
} from '../../src/sdk/device/core/document-entry.ts';
import {
  type DeviceReplicaChange,
  DeviceReplicaPageIndex,
  type DeviceStoragePage,
} from '../../src/sdk/device/core/pages.ts';
import { replicaChangeFromPush } from '../../src/sdk/device/core/pulled-batch.ts';
import { applyPushRefusal } from '../../src/sdk/device/core/push-offers.ts';
import { RecentlyAcknowledgedPushes } from '../../src/sdk/device/core/push-receipts.ts';
import { initialSyncSchedule, type SyncScheduleEvent, syncFailureOf } from '../../src/sdk/device/core/sync-schedule.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { DeviceCore } from './canaries.ts';
import type { SyncNode } from './node.ts';
import { SimulatedBatchReceiver } from './receiver.ts';

const refusal = { error: 'forbidden', reason: 'This person only reads.' };

/** A node as it was at one of its answers or batches. */
export interface ObservedNodeState extends Pick<SyncNode, 'content' | 'restores'> {
  readonly node: SyncNode;
}

export class SyncingPhone {
  readonly name: string;
  pages = new DeviceReplicaPageIndex();
  node: SyncNode;
  /** The chance that a request is lost, and that an answer is. */
  loss = 0;
  isFull = false;
  mayWrite = true;
  requests = 0;
  /** Only those that have come to their end. */
  pulls = 0;
  receiver!: SimulatedBatchReceiver;
  /** Is called at each moment at which the phone says `synced`, with the last pull or batch. */
  onSynced: (heard: ObservedNodeState) => void = () => {};
  onBatchStored: (heard: ObservedNodeState) => void = () => {};
  readonly #world: SimulatedWorld;
  readonly #nodes: readonly SyncNode[];
  readonly #core: DeviceCore;
  readonly #random: SeededRandom;
  #stored: readonly DeviceStoragePage[] = [];
  /** The pages after the last durable write. */
  #durable: readonly DeviceStoragePage[] = [];
  #pace = initialSyncSchedule;
  #receipts = new RecentlyAcknowledgedPushes();
  #isResumed = true;
  #isBehind = true;
  #answerer: SyncNode | undefined;
  #heard: ObservedNodeState | undefined;
  #life = 0;

  constructor(name: string, world: SimulatedWorld, nodes: readonly SyncNode[], core: DeviceCore) {
    this.name = name;
    this.#world = world;
    this.#nodes = nodes;
    this.#core = core;
    this.#random = world.random.fork(name);
    this.node = this.#random.pick(nodes);
    this.restart();
  }

  get writing(): DeviceWriteContext {
    return {
      digest: portableDigest128,
      rule: this.pages.facts.rule && 'merge',
      user: this.name,
      ms: this.#world.now() / 1_000,
      writer: this.name,
    };
  }

  /** The battery is taken out. Writes that were not durable may be lost. */
  restart(): void {
    this.#life += 1;
    if (this.#random.chance(0.5)) this.#stored = this.#durable;
    this.pages = new DeviceReplicaPageIndex();
    for (const page of this.#stored) this.pages.apply(page);
    this.receiver = new SimulatedBatchReceiver(this, this.#world, this.#core, this.#random);
    this.#pace = initialSyncSchedule;
    this.#receipts = new RecentlyAcknowledgedPushes();
    this.#isResumed = true;
    this.#isBehind = true;
    this.step({ kind: 'wake' });
  }

  /** Its node has stopped and started again, which ends every request on its way. */
  breakLine(): void {
    this.#life += 1;
    this.#receipts.forgetNode();
    this.#isResumed = true;
    if (this.#pace.running) this.step({ kind: 'ended', failure: { state: 'offline', reason: 'restarted' } });
    else this.step({ kind: 'wake' });
  }

  /** Goes on at any node without a fault, as after a failover within one request. */
  roam(): void {
    if (this.#pace.running) return;
    this.node = this.#random.pick(this.#nodes);
    this.step({ kind: 'due', work: 'pull' });
  }

  /** False when there is no room. */
  store(change: DeviceReplicaChange | undefined, access: 'durable' | 'relaxed'): boolean {
    if (change === undefined) return true;
    if (this.isFull) return false;
    const { added, removed } = this.pages.plan(change, 'first');
    this.#stored = [...this.#stored.filter(({ number }) => !removed.includes(number)), ...added.map(([page]) => page)];
    if (access === 'durable') this.#durable = this.#stored;
    for (const [page, entries] of added)
      for (const id of this.pages.apply(page, entries)) this.receiver.written(this.pages.entry(id));
    if (this.#open().some(hasUnsentRevisions)) this.step({ kind: 'due', work: 'push' });
    if (!this.#isBehind && change.entries?.some(({ cut, unsent }) => cut && unsent))
      this.step({ kind: 'due', work: 'pull' });
    this.#show();
    return true;
  }

  storeBatches(change: DeviceReplicaChange, heard: ObservedNodeState): boolean {
    if (this.isFull) return false;
    this.#heard = heard;
    this.store(change, 'relaxed');
    this.onBatchStored(heard);
    return true;
  }

  step(event: SyncScheduleEvent): void {
    this.#world.note(this.name, event.kind, event);
    const { schedule, start, wakeAfterMs } = this.#core.stepSyncSchedule(this.#pace, event);
    this.#pace = schedule;
    if (wakeAfterMs !== undefined) this.#after(wakeAfterMs, () => this.step({ kind: 'wake' }));
    if (start !== undefined) this.#after(0, () => (start === 'pull' ? this.#pull() : this.#push()));
    this.#show();
  }

  #show(): void {
    const { isFilled, refillsFrom } = this.pages.facts;
    const differs =
      refillsFrom !== undefined || this.#open().some((entry) => hasUnsentRevisions(entry) || entry.isStale);
    if (isFilled && !differs && !this.#isBehind && !syncFailureOf(this.#pace)) this.onSynced(this.#heard!);
  }

  #pull(): void {
    this.receiver.step({ kind: 'pulling' });
    if (this.receiver.isStoring) return this.#after(5, () => this.#pull());
    const { position } = this.pages.facts;
    const ids = this.#open().flatMap((entry) => (entry.isStale || awaitsAnswerById(entry) ? entry.id : []));
    this.#ask(
      (node) => [node.pull(position, ids), { node, content: node.content, restores: node.restores }] as const,
      ([pulled, heard]) => {
        this.#isBehind = true;
        this.#heard = heard;
        const change = this.#core.replicaChangeFromPull(
          this.pages,
          { ...pulled, isResumed: this.#isResumed },
          this.writing,
        );
        const isStored = this.store(change, 'relaxed');
        const hasMore = pulled.end === 'more' || (!pulled.lag && this.#open().some(awaitsAnswerById));
        if (hasMore) this.step({ kind: 'due', work: 'pull' });
        else if (isStored) {
          this.#isResumed = false;
          this.pulls += 1;
          this.receiver.pulled(pulled.cursor && { ...pulled.cursor, position: pulled.position });
        }
        if (isStored && !hasMore && pulled.lag)
          return this.step({ kind: 'ended', failure: { state: 'syncing', reason: pulled.lag } });
        this.#isBehind = hasMore || !isStored;
        this.#end(isStored);
      },
    );
  }

  #push(): void {
    const { buildPushOffer, freezeDraftRevisions, applyPushAcknowledgement } = this.#core;
    const receipts = this.#receipts;
    const taker = `${this.node.name} ${this.pages.facts.comparison}`;
    if (!this.store(receipts.resend(taker)?.(this.pages), 'durable')) return this.#end(false);
    receipts.moveTo(taker);
    const unsent = this.#open().filter((entry) => hasUnsentRevisions(entry) && !entry.cut);
    if (unsent.length === 0) return this.#end(true);
    const entries = unsent.map(freezeDraftRevisions);
    if (entries.some((entry, at) => entry !== unsent[at]) && !this.store({ entries }, 'durable'))
      return this.#end(false);
    const offers = entries.map((entry) => receipts.shortened(buildPushOffer(entry)));
    this.#ask(
      (node) => {
        if (this.mayWrite) for (const offer of offers) node.take(offer);
        return this.mayWrite;
      },
      (isTaken) => {
        if (isTaken) receipts.add(offers, this.writing.ms);
        const answers = offers.map((offer) => {
          const change: DeviceEntryChange = (entry) =>
            isTaken ? applyPushAcknowledgement(entry, offer) : applyPushRefusal(entry, offer, refusal);
          return [offer, change] as const;
        });
        const change = replicaChangeFromPush(this.pages, answers, this.writing);
        if (offers.some(({ id }) => this.pages.entry(id).isStale) || change?.entries?.some(({ isStale }) => isStale))
          this.step({ kind: 'due', work: 'pull' });
        this.#end(this.store(change, 'relaxed'));
      },
    );
  }

  #ask<Answer>(work: (node: SyncNode) => Answer, onAnswer: (answer: Answer) => void): void {
    this.requests += 1;
    const { node } = this;
    this.#travel(() => {
      const answer = work(node);
      this.#travel(() => {
        if (node !== this.#answerer) {
          [this.#answerer, this.#isBehind, this.#isResumed] = [node, true, true];
          this.step({ kind: 'due', work: 'pull' });
        }
        onAnswer(answer);
      });
    });
  }

  #travel(arrive: () => void): void {
    this.#after(this.#random.between(1, 60), () => {
      if (!this.#random.chance(this.loss)) return arrive();
      this.node = this.#random.pick(this.#nodes);
      this.#receipts.forgetNode();
      this.#isResumed = true;
      this.step({ kind: 'ended', failure: { state: 'offline', reason: 'lost' } });
    });
  }

  #end(isStored: boolean): void {
    this.step(isStored ? { kind: 'ended' } : { kind: 'ended', failure: { state: 'full', reason: 'no room' } });
  }

  #open() {
    return [...this.pages.pending.values()];
  }

  #after(ms: number, event: () => void): void {
    const life = this.#life;
    this.#world.after(microsecondsOf(ms), () => life === this.#life && event());
  }
}
