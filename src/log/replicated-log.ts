/**
 * A log that carries databases, as one node has it. A node has two: the cluster's, and that of its region. They differ in their
 * content and their founders ({@link LogContent}), and share everything else:
 *
 *     group/             members, elections, the entries on disk
 *     writes/            edits become entries on the leader; followers forward theirs
 *     state-transfer/    a member that the entries do not reach fetches the databases
 *     damage-repair.ts   a member whose disk damaged databases fetches them, too
 *
 * The object lives as long as the node, and may be opened more than once: a node can leave its region's group and enter another.
 */

import type { Databases } from '../database/databases.ts';
import { failure } from '../errors/errors.ts';
import type { Inbox } from '../peers/inbox.ts';
import { messages } from '../peers/messages.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { GroupContent } from './catalog/group-content.ts';
import { DamageRepair, type DamageRepairContext } from './damage-repair.ts';
import { type Group, type GroupOptions, openGroup } from './group/group.ts';
import { clusterGroup, regionGroup } from './group/kinds.ts';
import type { NodeGroups } from './group/node-groups.ts';
import { removedText } from './group/removal.ts';
import { groupDefaults } from './group/settings.ts';
import type { LeadershipContext } from './leadership.ts';
import { clusterStateMessage, regionStateMessage } from './state-transfer/codec.ts';
import { StateSource, stateSourceDefaults } from './state-transfer/source.ts';
import { StateTarget, type StateTargetContext } from './state-transfer/target.ts';
import { CommandLog } from './writes/command-log.ts';
import { ForwardedEdits, type ForwardedEditsContext } from './writes/forwarded-edits.ts';

const logs = {
  cluster: {
    number: clusterGroup,
    state: clusterStateMessage,
    edits: messages.clusterEdits,
    whileClosed: 'The node is starting.',
  },
  region: {
    number: regionGroup,
    state: regionStateMessage,
    edits: messages.regionEdits,
    whileClosed: 'This node is entering its region; try again.',
  },
};

type OfNode = 'self' | 'store' | 'clock' | 'random' | 'log' | 'settings' | 'watchPersist';

/** The parts of a node that both of its logs work with. */
export interface LogContext
  extends Pick<GroupOptions, OfNode>,
    Pick<LeadershipContext, 'addresses' | 'followerWrites'>,
    Pick<ForwardedEditsContext, 'requireWriter'> {
  readonly databases: Databases;
  readonly transport: PeerTransport;
  readonly inbox: Inbox;
  readonly groups: NodeGroups;
}

/** The things in which one log differs from another. */
export interface LogContent
  extends Omit<GroupOptions, Exclude<OfNode, 'settings'> | 'number' | 'transport' | 'onStateNeeded' | 'onDefect'>,
    Pick<StateTargetContext, 'alone' | 'arrange'>,
    Pick<DamageRepairContext, 'beginLacking'> {
  readonly stateMachine: GroupOptions['stateMachine'] & GroupContent;
}

/** A log as the parts see it that read and write through it. */
export type UsedLog = Pick<ReplicatedLog, 'group' | 'commands' | 'forward' | 'removal'>;

interface Opened {
  readonly group: Group;
  readonly source: StateSource;
  readonly forwarded: ForwardedEdits;
  readonly close: () => Promise<void>;
}

export class ReplicatedLog {
  readonly commands: CommandLog;
  readonly #name: keyof typeof logs;
  readonly #context: LogContext;
  #opened: Opened | undefined;

  constructor(name: keyof typeof logs, context: LogContext) {
    this.#name = name;
    this.#context = context;
    const { clock, inbox, random, settings, transport } = context;
    this.commands = new CommandLog({
      isOpen: () => this.#opened !== undefined,
      group: () => this.group,
      clock,
      random,
      tickMs: settings?.tickMs ?? groupDefaults.tickMs,
      onWrite: () => transport.noteWrite(),
    });
    inbox.answer(logs[name].state, (from, request) => this.#opened?.source.serve(from, request));
    inbox.answer(logs[name].edits, (_, bytes) => this.#opened?.forwarded.serve(bytes));
    inbox.onGone((peer) => {
      this.#opened?.forwarded.peerGone(peer);
      this.#opened?.group.peerGone(peer);
    });
  }

  /** @throws TercetError `service_unavailable` while the node has no group for this log */
  get group(): Group {
    if (this.#opened === undefined) throw failure('service_unavailable', logs[this.#name].whileClosed);
    return this.#opened.group;
  }

  /** Why the group has removed this node, and what to do; undefined while it is a member. */
  removal(): string | undefined {
    const { removal } = this.group.standing();
    return removal && removedText(this.group.status().id, removal);
  }

  /** See {@link ForwardedEdits.forward}. */
  readonly forward: ForwardedEdits['forward'] = (edits, options) =>
    this.#opened?.forwarded.forward(edits, options) ?? Promise.reject(failure('not_leader'));

  async open(content: LogContent): Promise<Group> {
    const context = this.#context;
    const { databases, groups, log, transport } = context;
    const { edits, number, state } = logs[this.#name];
    const onDefect = (error: unknown) => log.error({ err: error }, `a defect in the log of the ${this.#name}`);
    const held = { ...context, ...content, onDefect, catalog: content.stateMachine, group: () => this.group };
    const source = new StateSource({ ...held, settings: stateSourceDefaults });
    const target = new StateTarget({ ...held, message: state });
    const group = await openGroup({
      ...held,
      number,
      transport: groups.transportOf(number),
      onStateNeeded: (need) => target.need(need),
    });
    const forwarded = new ForwardedEdits({
      ...held,
      databases: () => databases,
      request: (peer, bytes, timeoutMs) => transport.request(peer, edits.kind, bytes, { timeoutMs }),
      leader: () => group.standing().leader,
      requireLeading: () => this.commands.requireLeading(),
      onLeaderChange: (listener) => group.onChange(listener),
    });
    const forget = groups.add(number, group);
    const repair = new DamageRepair({ ...held, target });
    repair.start();
    const close = async () => {
      // A repair may wait for another node.
      void repair.close();
      await target.close();
      forwarded.close();
      await group.close();
      forget();
      await source.close();
    };
    this.#opened = { group, source, forwarded, close };
    // Only a leader resolves conflicts. Without this, those that it finds would wait for the next write.
    const resolveIfLeading = () => this.commands.isLeading && databases.settleConflicts();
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
