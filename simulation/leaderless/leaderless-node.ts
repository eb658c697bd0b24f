/**
 * A machine with a replica of a leaderless database: its disk and clock outlive the process on it. Around the cores of
 * src/replication/leaderless/ it does the work of a node: it coordinates requests, answers peers, sends heartbeats, delivers hints and
 * compares replicas.
 */

import { type RevisionId, revisionDigestOf } from '../../src/core/document/graph/revision.ts';
import type { RevisionGraph } from '../../src/core/document/graph/revision-graph.ts';
import { findRevisionGraphNode } from '../../src/core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../src/core/document/graph/revision-path.ts';
import { mergeByLastWriteWins } from '../../src/core/document/merge/last-write-wins.ts';
import { mergeConflictingLeaves } from '../../src/core/document/merge/merge-leaves.ts';
import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import { hashDocumentId } from '../../src/core/leaderless/merkle-buckets.ts';
import { findOwnerReplacementBlocker } from '../../src/core/leaderless/owner-replacement.ts';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { PeerLivenessMonitor } from '../../src/replication/leaderless/owners/liveness-monitor.ts';
import { LeaderlessReplicaSetRegistry } from '../../src/replication/leaderless/owners/replica-sets.ts';
import type { ReplicaOwnerReplacement } from '../../src/replication/services/node-services.ts';
import type { StoreEntry } from '../../src/storage/store/store.ts';
import type { SimulatedClock } from '../clock.ts';
import { digest128 } from '../digest.ts';
import type { SimulatedDisk } from '../disk.ts';
import type { SimulatedWorld } from '../world.ts';
import { SimulatedAntiEntropy, wholeSince } from './anti-entropy.ts';
import { SimulatedPeerCalls } from './calls.ts';
import type { LeaderlessCanary } from './canaries.ts';
import type { ClusterGroupModel } from './group.ts';
import { GroupView } from './group-view.ts';
import { SimulatedHintedHandoff } from './hinted-handoff.ts';
import type {
  PeerMessage,
  PeerReply,
  ReadAnswer,
  ReadRequest,
  ToldRevision,
  WriteAnswer,
  WriteRequest,
} from './messages.ts';
import type { LeaderlessOracle } from './oracle.ts';
import { PeerRequestHandler } from './peer-request-handler.ts';
import { type LeaderlessProcess, replicaSetOf, type SimulatedDatabase } from './process.ts';
import { QuorumReadHandler } from './quorum-read-handler.ts';
import { QuorumWriteHandler } from './quorum-write-handler.ts';
import { ReplicaStore } from './replica-store.ts';
import { failureDetectorDefaults } from './settings.ts';

const heartbeatMs = 100;
const readinessTimeoutMs = 1_000;
const encoder = new TextEncoder();

export interface LeaderlessNodeOptions {
  readonly id: string;
  readonly world: SimulatedWorld;
  readonly disk: SimulatedDisk;
  readonly clock: SimulatedClock;
  /** Names of all nodes, in the order in which they join. */
  readonly peers: readonly string[];
  readonly identity: string;
  readonly group: ClusterGroupModel;
  readonly isReplacing: boolean;
  readonly settings: LeaderlessSettings;
  readonly canary: LeaderlessCanary;
  readonly oracle: LeaderlessOracle;
  readonly send: (from: string, to: string, message: PeerMessage) => void;
}

interface NodeComponents {
  readonly process: LeaderlessProcess;
  readonly hints: SimulatedHintedHandoff;
  readonly entropy: SimulatedAntiEntropy;
  readonly view: GroupView;
  readonly answers: PeerRequestHandler;
  readonly writes: QuorumWriteHandler;
  readonly reads: QuorumReadHandler;
}

export class LeaderlessNode {
  readonly id: string;
  readonly disk: SimulatedDisk;
  readonly clock: SimulatedClock;
  readonly #options: LeaderlessNodeOptions;
  #components: NodeComponents | undefined;
  #life = 0;
  #isPaused = false;
  #backlog: (() => void)[] = [];
  /** Number of disks so far, from which each disk gets its id. */
  #disks = 0;
  /** How often the disk was found to have forgotten writes. */
  #renewals = 0;
  #isDestroyed = false;

  constructor(options: LeaderlessNodeOptions) {
    this.id = options.id;
    this.disk = options.disk;
    this.clock = options.clock;
    this.#options = options;
  }

  /** `isNew`: the disk was never used, so no data can be missing. */
  start(isNew = false): void {
    if (this.#components !== undefined || this.#isDestroyed) return;
    this.#options.world.note(this.id, 'started');
    const components = this.#openComponents();
    this.#components = components;
    if (isNew) components.entropy.noteWhole();
    components.process.store.resolveConflicts(components.process.store.ids());
    components.hints.start();
    if (this.isOwner()) components.entropy.start();
    components.process.liveness.start();
  }

  crash(): void {
    if (this.#components === undefined) return;
    this.#options.world.note(this.id, 'crashed');
    this.#components = undefined;
    this.#life += 1;
    this.#isPaused = false;
    this.#backlog = [];
    this.disk.crash();
  }

  /** The disk is replaced by an empty one. */
  wipe(): void {
    this.crash();
    this.disk.wipe();
    this.#disks += 1;
    this.#options.world.note(this.id, 'wiped');
    this.#options.oracle.lost(this.id, { isGone: false });
  }

  /** The disk returns to an earlier state. */
  forget(remembered: readonly StoreEntry[]): void {
    this.crash();
    this.disk.replaceBy(remembered);
    this.#renewals += 1;
    this.#options.world.note(this.id, 'forgot what it had synced');
    this.#options.oracle.lost(this.id, { isGone: false });
  }

  /** Destroys the node and its disk for good. */
  destroy(): void {
    this.crash();
    this.#isDestroyed = true;
    this.#options.world.note(this.id, 'destroyed');
    this.#options.oracle.lost(this.id, { isGone: true });
  }

  get isDestroyed(): boolean {
    return this.#isDestroyed;
  }

  /** Whether its process runs and is not paused. */
  isUp(): boolean {
    return this.#components !== undefined && !this.#isPaused;
  }

  /** The id of the disk, as the group's members list it. */
  get diskId(): string {
    return this.#disks.toString(16).padStart(8, '0');
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const run of backlog) this.#enter(this.#life, run);
  }

  /** Returns false when the node is down, or knows that it is no owner: its client learns that at once. */
  write(request: WriteRequest, answer: (answer: WriteAnswer) => void): boolean {
    if (!this.isOwner()) return false;
    this.#enter(this.#life, () => this.#components?.writes.write(request, answer));
    return true;
  }

  insert(told: ToldRevision, settings: LeaderlessSettings, answer: (answer: WriteAnswer) => void): boolean {
    if (!this.isOwner()) return false;
    this.#enter(this.#life, () => this.#components?.writes.insert(told, settings, answer));
    return true;
  }

  read(request: ReadRequest, answer: (answer: ReadAnswer) => void): boolean {
    if (!this.isOwner()) return false;
    this.#enter(this.#life, () => this.#components?.reads.read(request, answer));
    return true;
  }

  receive(from: string, message: PeerMessage): void {
    this.#enter(this.#life, () => {
      const components = this.#components;
      if (components === undefined) return;
      if (message.kind === 'heartbeat') components.process.liveness.recordHeartbeat(from);
      else if (message.kind === 'reply') components.process.calls.replied(message.call, message.reply);
      else if (message.kind === 'group') components.view.take(message.entries, message.committed);
      else {
        const { call, request } = message;
        components.answers.answer(from, request, (reply) =>
          this.#options.send(this.id, from, { kind: 'reply', call, reply }),
        );
      }
    });
  }

  /** Revisions that it keeps for other nodes. */
  hinted(): readonly RevisionId[] {
    return this.hints().map(({ revision }) => revision);
  }

  hints(): readonly ToldRevision[] {
    return this.#components?.hints.told() ?? [];
  }

  /** Runs an event: later if the process is paused, and never if it has ended. */
  run(event: () => void): void {
    this.#enter(this.#life, event);
  }

  isWhole(): boolean {
    return this.#components?.entropy.isWhole() ?? false;
  }

  /** The documents that the process shows. Undefined: there is no process. */
  store(): ReplicaStore | undefined {
    return this.#components?.process.store;
  }

  /** Whether the disk has a revision now, even if the process does not show it. */
  hasDurable(id: string, revision: RevisionId): boolean {
    const { disk } = this;
    if (disk.get(encoder.encode(`doc ${id} ${revision}`)) !== undefined) return true;
    if (disk.get(encoder.encode(`quarantine ${revision}`)) !== undefined) return true;
    // A grave also knows the ancestors of its tombstones.
    const grave = disk.get(encoder.encode(`grave ${hashDocumentId(id, digest128)}`));
    return grave !== undefined && new TextDecoder().decode(grave).includes(`"${revision}"`);
  }

  /** As the leader of the group, sends its decisions to all others. */
  lead(): void {
    this.#enter(this.#life, () => {
      const entries = [...this.#options.group.entries()];
      this.#components?.view.take(entries, entries.length);
      for (const node of this.#options.group.members()) {
        const message = { kind: 'group', entries, committed: entries.length } as const;
        if (node !== this.id) this.#options.send(this.id, node, message);
      }
    });
  }

  /** Asks all other owners, and the new one, whether they know what they have to know before the replacement. */
  confirmRemoved(
    { by, node: removedOwner }: ReplicaOwnerReplacement,
    done: (blocker: string | undefined) => void,
  ): void {
    this.#enter(this.#life, () => {
      const { answers, process } = this.#components!;
      const { calls, canary, owners, sets } = process;
      if (canary.replacesUnheard) return done(undefined);
      const others = owners.filter((owner) => owner !== removedOwner && sets.isMember(owner));
      const readinessByOwner = new Map<string, Extract<PeerReply, { kind: 'standing' }>>();
      const asked = [...others, by];
      let open = asked.length;
      const heard = (owner: string, reply: PeerReply | undefined) => {
        if (reply?.kind === 'standing') readinessByOwner.set(owner, reply);
        open -= 1;
        if (open > 0) return;
        const blocker = findOwnerReplacementBlocker({ removedOwner, by, others, readinessByNode: readinessByOwner });
        done(blocker && `${blocker.node} is ${blocker.kind}`);
      };
      for (const owner of asked) {
        if (owner === this.id) answers.answer(owner, { kind: 'standing' }, (reply) => heard(owner, reply));
        else calls.askWithin(readinessTimeoutMs, owner, { kind: 'standing' }, (reply) => heard(owner, reply));
      }
    });
  }

  /** The nodes that it counts as members of the group. */
  members(): readonly string[] {
    return this.#components?.view.members() ?? [];
  }

  /** Whether it counts itself as an owner. */
  isOwner(): boolean {
    return this.#components !== undefined && replicaSetOf(this.#components.process)?.isOwner === true;
  }

  #openComponents(): NodeComponents {
    const { canary, clock, disk, id, oracle, send, settings, world } = this.#options;
    const life = this.#life;
    const after = (delayMs: number, run: () => void) => clock.after(delayMs, () => this.#enter(life, run));
    const own = { now: () => clock.now(), monotonic: () => clock.monotonic(), after };
    const { sets, view } = this.#openSets();
    const { identity } = this.#options;
    const isMember = (node: string) => sets.isMember(node);
    const liveness = this.#openLiveness(own, isMember, (peer) => hints.ownerIsBack(peer));
    const calls = new SimulatedPeerCalls({
      life: `${id}.${life}`,
      after,
      clock,
      isMember,
      onAnswered: (peer, elapsedMs) => liveness.recordResponse(peer, elapsedMs),
      send: (to, message) => send(id, to, message),
    });
    const resolveConflict = (document: string, leaves: readonly ToldRevision[], graph: RevisionGraph) =>
      this.#mergeOf(document, leaves, graph);
    const store = new ReplicaStore({ disk, canary, resolveConflict });
    const note = (what: string, detail?: unknown) => world.note(id, what, detail);
    const random = world.random.fork(`process ${id} ${life}`);
    const process: LeaderlessProcess = {
      self: id,
      identity,
      sets,
      settings,
      canary,
      clock: own,
      disk,
      random,
      store,
      calls,
      liveness,
      oracle,
      after,
      note,
      get owners() {
        return sets.byIdentity(identity)?.owners ?? [];
      },
      get standIns() {
        return sets.byIdentity(identity)?.fallbackNodes ?? [];
      },
    };
    const hints: SimulatedHintedHandoff = new SimulatedHintedHandoff(process);
    const answers = new PeerRequestHandler(process, hints);
    return {
      process,
      hints,
      answers,
      view,
      entropy: new SimulatedAntiEntropy(process),
      writes: new QuorumWriteHandler(process, hints),
      reads: new QuorumReadHandler(process, answers),
    };
  }

  /** Gives production code this node's knowledge of the owners. */
  #openSets(): { readonly sets: LeaderlessReplicaSetRegistry<SimulatedDatabase>; readonly view: GroupView } {
    const { canary, disk, group, id, identity, isReplacing, world } = this.#options;
    const database = { name: identity, leaderless: { wholeSince: () => wholeSince(disk) } };
    const view: GroupView = new GroupView({
      disk,
      start: group.start,
      isFounder: this.#disks === 0 || !isReplacing,
      onChange: () => {
        const { entropy, process } = this.#components!;
        world.note(id, 'heard of the group', { owners: process.owners, members: view.members() });
        if (this.isOwner()) entropy.start();
      },
    });
    const sets = new LeaderlessReplicaSetRegistry<SimulatedDatabase>({
      self: id,
      disk: this.diskId,
      digest: digest128,
      renewedDisk: () => (this.#renewals === 0 || canary.trustsForgetfulDisks ? undefined : `${this.#renewals}`),
      nodes: () => view.members(),
      members: () => view.members(),
    });
    sets.begin({
      get: () => database,
      has: () => view.replication() !== undefined,
      names: () => [identity],
      nameOf: () => identity,
      follow: () => () => undefined,
      onCommit: () => () => undefined,
      replication: () => view.replication() ?? group.start.replication,
    });
    return { sets, view };
  }

  /** Links are up as long as both ends count each other as members. The loss of messages does not show on them. */
  #openLiveness(
    clock: Clock,
    isMember: (node: string) => boolean,
    onPeerReturned: (peer: string) => void,
  ): PeerLivenessMonitor {
    const { id, peers, send } = this.#options;
    const others = peers.filter((node) => node !== id);
    return new PeerLivenessMonitor({
      clock,
      onPeerReturned,
      peers: () => others,
      detector: { ...failureDetectorDefaults, heartbeatMs, intervalMsMax: 1_000 },
      transport: {
        send(peer) {
          if (!isMember(peer)) return 'link_down';
          send(id, peer, { kind: 'heartbeat' });
          return 'sent';
        },
        linkState: (peer) =>
          isMember(peer) ? { kind: 'up', sinceMs: 0 } : { kind: 'down', reason: 'no member', isRefused: true },
      },
    });
  }

  #mergeOf(id: string, leaves: readonly ToldRevision[], graph: RevisionGraph): ToldRevision | undefined {
    const { resolver } = this.#options.settings;
    if (resolver === 'siblings') return undefined;
    const known = leaves.map((leaf) => ({ ...leaf, body: bodyOf(leaf.value), attachments: [] }));
    const contentOf = (revision: RevisionId) => known.find((leaf) => leaf.revision === revision);
    const history = { graph, contentOf, fieldVersionsOf: () => undefined, digest: digest128 };
    const resolution =
      resolver === 'merge'
        ? mergeConflictingLeaves({ rule: resolver, leaves: known, history, joinsAllSides: true })
        : mergeByLastWriteWins(known, digest128, graph);
    if (resolution.kind !== 'merged') return undefined;
    const { deleted, parents, revision, stamp, body } = resolution.revision;
    if (findRevisionGraphNode(graph, revision) !== undefined) return undefined;
    const { value } = JSON.parse(new TextDecoder().decode(body)) as { value: number };
    const above = revisionPathOf(graph, parents[0]!);
    const path = { start: Number.parseInt(revision, 10), ids: [revisionDigestOf(revision), ...above.ids] };
    const told = { id, revision, deleted, parents, value, stamp, path };
    this.#options.oracle.made(told, this.id);
    return told;
  }

  /** Runs an event of one life of the process. Events of an earlier life are dropped, and those for a paused process wait. */
  #enter(life: number, run: () => void): void {
    if (life !== this.#life || this.#components === undefined) return;
    if (this.#isPaused) this.#backlog.push(this.#options.world.carry(run));
    else run();
  }
}

function bodyOf(value: number): Uint8Array {
  return encoder.encode(JSON.stringify({ value }));
}
