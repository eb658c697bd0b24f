/**
 * Assembles a Raft log that carries databases, with its write path and snapshot transfer. A node (node.ts) has two: the
 * cluster's, and that of its region. They differ in content and founders ({@link RaftLogSubsystemOpenOptions}), and share the rest:
 *
 *     group/             members, elections, the entries on disk
 *     writes/            edits become entries on the leader; followers forward theirs
 *     state-transfer/    a member that the entries do not reach fetches the databases
 *     damaged-replica-refetcher.ts   a member whose disk damaged databases, or that cannot apply an entry, fetches them too
 *
 * The object lives as long as the node, and may be opened more than once: a node can leave its region's group and enter another.
 */

import { failure } from '../../core/errors/errors.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { peerMessageRegistry } from '../peers/messages.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { RaftGroupDatabases } from './catalog/group-databases.ts';
import { DamagedReplicaRefetcher, type DamagedReplicaRefetcherContext } from './damaged-replica-refetcher.ts';
import { clusterRaftGroupNumber, regionRaftGroupNumber } from './group/group-numbers.ts';
import type { RaftGroupRouter } from './group/group-router.ts';
import { openRaftGroup, type RaftGroup, type RaftGroupOptions } from './group/raft-group.ts';
import { formatNodeWasRemovedText } from './group/removal.ts';
import { raftGroupDefaults } from './group/settings.ts';
import type { RaftLeaderTrackerContext } from './leader-tracker.ts';
import { clusterSnapshotPeerRequest, regionSnapshotPeerRequest } from './state-transfer/snapshot-codec.ts';
import { SnapshotFetcher, type SnapshotFetcherContext } from './state-transfer/snapshot-fetcher.ts';
import { SnapshotServer, snapshotServerDefaults } from './state-transfer/snapshot-server.ts';
import { RaftCommandProposer } from './writes/command-proposer.ts';
import { DocumentEditForwarder, type DocumentEditForwarderContext } from './writes/edit-forwarder.ts';

const logs = {
  cluster: {
    number: clusterRaftGroupNumber,
    snapshots: clusterSnapshotPeerRequest,
    edits: peerMessageRegistry.clusterEdits,
    whileClosed: 'The node is starting.',
  },
  region: {
    number: regionRaftGroupNumber,
    snapshots: regionSnapshotPeerRequest,
    edits: peerMessageRegistry.regionEdits,
    whileClosed: 'This node is entering its region; try again.',
  },
};

type NodeOptionKeys = 'self' | 'store' | 'clock' | 'random' | 'log' | 'settings' | 'watchPersist';

/** The parts of a node that both of its logs work with. */
export interface RaftLogSubsystemContext
  extends Pick<RaftGroupOptions, NodeOptionKeys>,
    Pick<RaftLeaderTrackerContext, 'addresses' | 'followerWrites'>,
    Pick<DocumentEditForwarderContext, 'requireWriter'> {
  readonly databases: Databases;
  readonly transport: PeerTransport;
  readonly inbox: PeerInbox;
  readonly groups: RaftGroupRouter;
}

/** The things in which one log differs from another. */
export interface RaftLogSubsystemOpenOptions
  extends Omit<
      RaftGroupOptions,
      | Exclude<NodeOptionKeys, 'settings'>
      | 'number'
      | 'transport'
      | 'onSnapshotNeeded'
      | 'replaceState'
      | 'servedSnapshotIndexOf'
      | 'onDefect'
    >,
    Pick<SnapshotFetcherContext, 'runExclusive' | 'whenCreated' | 'planInstall'>,
    Pick<DamagedReplicaRefetcherContext, 'initMissingReplicas'> {
  readonly stateMachine: RaftGroupOptions['stateMachine'] & RaftGroupDatabases;
}

/** A log as the parts see it that read and write through it. */
export type RaftLogSubsystemHandle = Pick<RaftLogSubsystem, 'group' | 'commands' | 'forward' | 'removal'>;

interface Opened {
  readonly group: RaftGroup;
  readonly snapshotServer: SnapshotServer;
  readonly forwarder: DocumentEditForwarder;
  readonly repair: DamagedReplicaRefetcher;
  readonly close: () => Promise<void>;
}

export class RaftLogSubsystem {
  readonly commands: RaftCommandProposer;
  readonly #name: keyof typeof logs;
  readonly #context: RaftLogSubsystemContext;
  #opened: Opened | undefined;

  constructor(name: keyof typeof logs, context: RaftLogSubsystemContext) {
    this.#name = name;
    this.#context = context;
    const { clock, inbox, random, settings, transport } = context;
    this.commands = new RaftCommandProposer({
      isOpen: () => this.#opened !== undefined,
      group: () => this.group,
      clock,
      random,
      tickMs: settings?.tickMs ?? raftGroupDefaults.tickMs,
      onWrite: () => transport.recordLeaderWrite(),
    });
    inbox.handleRequest(logs[name].snapshots, (from, request) => this.#opened?.snapshotServer.serve(from, request));
    inbox.handleRequest(logs[name].edits, (_, bytes) => this.#opened?.forwarder.serve(bytes));
    inbox.onGone((peer) => {
      this.#opened?.forwarder.peerGone(peer);
      this.#opened?.group.peerGone(peer);
    });
  }

  /** @throws TercetError `service_unavailable` while the node has no group for this log */
  get group(): RaftGroup {
    if (this.#opened === undefined) throw failure('service_unavailable', logs[this.#name].whileClosed);
    return this.#opened.group;
  }

  /** Why the group has removed this node, and what to do; undefined while it is a member. */
  removal(): string | undefined {
    const { removal } = this.group.statusSummary();
    return removal && formatNodeWasRemovedText(this.group.status().id, removal);
  }

  /** See {@link DocumentEditForwarder.forward}. */
  readonly forward: DocumentEditForwarder['forward'] = (edits, options) =>
    this.#opened?.forwarder.forward(edits, options) ?? Promise.reject(failure('not_leader'));

  /** See {@link DamagedReplicaRefetcher.refetch}. */
  readonly refetch: DamagedReplicaRefetcher['refetch'] = (name, from) =>
    this.#opened?.repair.refetch(name, from) ??
    Promise.reject(failure('service_unavailable', logs[this.#name].whileClosed));

  async open(options: RaftLogSubsystemOpenOptions): Promise<RaftGroup> {
    const context = this.#context;
    const { databases, groups, log, transport } = context;
    const { edits, number, snapshots } = logs[this.#name];
    const onDefect = (error: unknown) => log.error({ err: error }, `a defect in the log of the ${this.#name}`);
    const shared = { ...context, ...options, onDefect, catalog: options.stateMachine, group: () => this.group };
    const snapshotServer = new SnapshotServer({ ...shared, settings: snapshotServerDefaults });
    const snapshotFetcher = new SnapshotFetcher({ ...shared, message: snapshots });
    const repair = new DamagedReplicaRefetcher({ ...shared, fetcher: snapshotFetcher });
    const group = await openRaftGroup({
      ...shared,
      number,
      transport: groups.transportOf(number),
      onSnapshotNeeded: (need) => snapshotFetcher.need(need),
      replaceState: async (cause, through) => this.#opened !== undefined && repair.replaceState(cause, through),
      servedSnapshotIndexOf: (peer) => snapshotServer.servedIndexOf(peer),
    });
    const forwarder = new DocumentEditForwarder({
      ...shared,
      databases: () => databases,
      request: (peer, bytes, timeoutMs) => transport.request(peer, edits.kind, bytes, { timeoutMs }),
      leader: () => group.statusSummary().leader,
      requireLeading: () => this.commands.requireLeading(),
      onLeaderChange: (listener) => group.onChange(listener),
    });
    const unregister = groups.add(number, group);
    repair.start();
    const close = async () => {
      // A repair may wait for another node.
      void repair.close();
      await snapshotFetcher.close();
      forwarder.close();
      await group.close();
      unregister();
      await snapshotServer.close();
    };
    this.#opened = { group, snapshotServer, forwarder, repair, close };
    // Only a leader resolves conflicts. Without this, those that it finds would wait for the next write.
    const resolveIfLeading = () => this.commands.isLeading && databases.resolveConflicts();
    group.onChange(resolveIfLeading);
    resolveIfLeading();
    return group;
  }

  async handOver(): Promise<void> {
    await this.#opened?.group.handOver();
  }

  /** Hands leadership over first. The closed group still tells its status. */
  async close(): Promise<void> {
    await this.#opened?.close();
  }

  /** Closes the group and forgets it, so that the node can enter another one. */
  async leave(): Promise<void> {
    await this.close();
    this.#opened = undefined;
  }
}
