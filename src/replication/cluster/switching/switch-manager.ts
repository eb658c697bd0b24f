/**
 * Begins, shows and cancels the switch of a database to another replication strategy, for `/{db}/_replication`. On the
 * cluster's leader it also drives the protocol of core/switch-leader.ts for each switch.
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { PreSwitchFeed } from '../../../core/replication/pre-switch-feeds.ts';
import { isReplicaHolder, type SwitchCutoverCommand } from '../../../core/replication/switch-state.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { RandomSource } from '../../../core/runtime/ports.ts';
import { type DifferingDatabase, readCheckRecord } from '../../../storage/database/check-record.ts';
import { type Databases, isSystemDatabase } from '../../../storage/database/databases.ts';
import type { ActiveStrategySwitch } from '../../../storage/database/model.ts';
import type { StrategySwitchRaftCommand } from '../../log/catalog/raft-commands.ts';
import type { CompareDatabases } from '../../services/replica-check.ts';
import type {
  StrategySwitchProgressSurvey,
  StrategySwitchRequest,
  StrategySwitchServices,
} from '../../services/switching.ts';
import type { MemberReleases } from '../member-releases.ts';
import {
  type ComparisonOutcome,
  cutoverWritePauseMsForRoundTrip,
  leadStrategySwitch,
  type StrategySwitchEffect,
  type StrategySwitchLeaderView,
  strategySwitchStatusTimeoutMs,
  strategySwitchWritePauseMsMax,
} from './core/switch-leader.ts';
import {
  chooseStrategySwitchBaseReplica,
  findNodeServingBaseReplica,
  findStrategySwitchBlockers,
  nodesNeedingStrategySwitchCopy,
  nodesRequiredForStrategySwitch,
  type StrategySwitchStatusByNode,
  type StrategySwitchStepRequest,
  type StrategySwitchTopology,
  strategySwitchBacklogByNode,
} from './core/switch-status.ts';
import type { SwitchBaseAndSourceNodes } from './switch-copier.ts';
import type { StrategySwitchStepResponse } from './switch-messages.ts';
import { StrategySwitchStepExecutor, type StrategySwitchStepExecutorContext } from './switch-participant.ts';

type Target = ActiveStrategySwitch['to'];

const backoffAfterDefect = { firstMs: strategySwitchWritePauseMsMax, holdsWakes: true };

export interface StrategySwitchManagerContext extends StrategySwitchStepExecutorContext {
  readonly random: RandomSource;
  readonly log: Logger;
  readonly releases: Pick<MemberReleases, 'runsAtLeast'>;
  readonly compareDatabases: CompareDatabases;
}

/** The responses that the leader has got in one switch. */
interface CollectedResponses {
  /** From the last poll. */
  statuses: StrategySwitchStatusByNode;
  /** The feeds that have ended in the present try, by incarnation. */
  readonly feeds: Map<string, Omit<PreSwitchFeed, 'end'>>;
}

export class StrategySwitchManager implements StrategySwitchServices {
  readonly #context: StrategySwitchManagerContext;
  readonly #participant: StrategySwitchStepExecutor;
  /** By the name of the database. A task has work only while this node leads, and ends with its switch. */
  readonly #tasks = new Map<string, BackgroundTask>();
  #stops: readonly (() => void)[] = [];

  constructor(context: StrategySwitchManagerContext) {
    this.#context = context;
    this.#participant = new StrategySwitchStepExecutor(context);
  }

  start(): void {
    const { cluster, databases } = this.#context;
    const onRecord = (name: string) => {
      if (databases.replication(name).switching !== undefined && !this.#tasks.has(name)) this.#addTask(name);
      this.#tasks.get(name)?.wake();
    };
    const onLeader = () => {
      for (const task of this.#tasks.values()) task.wake();
    };
    this.#stops = [databases.follow(onRecord), cluster.onLeaderChange(onLeader)];
  }

  async close(): Promise<void> {
    for (const stop of this.#stops) stop();
    await Promise.all([...this.#tasks.values()].map((task) => task.close()));
  }

  underWay(): readonly string[] {
    return [...this.#tasks.keys()].filter((name) => this.#context.databases.replication(name).switching);
  }

  async survey(name: string, target?: Target): Promise<StrategySwitchProgressSurvey> {
    const { clock, cluster, databases } = this.#context;
    const { reference, switching } = databases.replication(name);
    if (reference === undefined || isSystemDatabase(name))
      throw failure('bad_request', 'A system database, or a database of one node alone, keeps its strategy.');
    const to = target === undefined ? switching?.to : cluster.placeSuccessor(name, target);
    if (to === undefined) throw noSwitchError();
    const topology = this.#topology(name, to);
    const [nodes, sentAt] = [nodesRequiredForStrategySwitch(topology), clock.monotonic()];
    const statuses = await this.#request(name, nodes, { op: 'standing' }, strategySwitchStatusTimeoutMs);
    const roundTripMs = statuses.size === nodes.length ? Math.round(clock.monotonic() - sentAt) : 0;
    const base = target === undefined ? switching?.base : chooseStrategySwitchBaseReplica(topology, statuses);
    return {
      to,
      base,
      pauseMsMax: cutoverWritePauseMsForRoundTrip(roundTripMs),
      blockers: [
        ...findStrategySwitchBlockers(topology, statuses, base),
        ...(target === undefined ? [] : findDifferingReplicasBlockers(databases, name)),
      ],
      nodes: nodesOf(topology, statuses, base ?? ''),
    };
  }

  async begin(name: string, request: StrategySwitchRequest): Promise<string> {
    const { cluster, databases, random } = this.#context;
    cluster.log.requireLeading();
    const { reference } = databases.replication(name);
    const { base, blockers, to: placed } = await this.survey(name, request.to);
    const lasting = blockers.filter(({ kind }) => kind !== 'busy');
    if (lasting.length > 0) {
      const code = lasting.every(({ kind }) => kind === 'no_room') ? 'insufficient_storage' : 'precondition_failed';
      throw failure(code, lasting.map(({ reason }) => reason).join(' '));
    }
    if (base === undefined) throw failure('service_unavailable', 'No region has a leader; try again.');
    const identity = random.hex(8);
    // An owner that lacks the base's records at `succeed` must bootstrap before it answers.
    const owners = placed.owners?.map((owner) => ({ ...owner, joined: identity }));
    const to = (owners === undefined ? placed : { ...placed, owners }) as Target;
    const plan = { identity, resolver: request.resolver, fields: request.fields };
    await this.#log(name, { database: reference!, step: { kind: 'prepare', to, base }, plan });
    const { lastSwitch, switching } = databases.replication(name);
    if (switching?.identity === identity || lastSwitch?.identity === identity) return identity;
    throw failure('conflict', 'Another change of the database came first.');
  }

  async cancel(name: string): Promise<void> {
    const { cluster, databases } = this.#context;
    cluster.log.requireLeading();
    let { lastSwitch, reference, switching } = databases.replication(name);
    const identity = switching?.identity;
    if (identity === undefined) throw noSwitchError();
    // The leader may prepare the switch anew before the entry counts.
    while (switching?.identity === identity) {
      await this.#log(name, { database: reference!, step: { kind: 'cancel', prepared: switching.prepared } });
      ({ lastSwitch, reference, switching } = databases.replication(name));
    }
    if (lastSwitch?.identity === identity && lastSwitch.takenBack === undefined)
      throw failure('conflict', `The switch has succeeded: the database is ${lastSwitch.to}.`);
  }

  #addTask(name: string): void {
    const { clock, onDefect: onFailure } = this.#context;
    const run = (): Promise<void> => this.#lead(name, task);
    const task = new BackgroundTask({ clock, run, onFailure, backoff: backoffAfterDefect });
    this.#tasks.set(name, task);
  }

  async #lead(name: string, task: BackgroundTask): Promise<void> {
    const { databases, log } = this.#context;
    const { reference, switching } = databases.replication(name);
    if (switching === undefined) {
      this.#tasks.delete(name);
      return void task.close();
    }
    const collected: CollectedResponses = { statuses: new Map(), feeds: new Map() };
    const perform = async (effect: StrategySwitchEffect<Target>) => {
      switch (effect.kind) {
        case 'look':
          if (effect.afterMs > 0) await task.pause(effect.afterMs);
          return task.isClosed ? undefined : this.#view(name, switching.identity);
        case 'ask':
          return this.#requestAsLeader(name, effect, collected);
        case 'compare':
          return this.#compare(name, switching.identity, task.signal);
        case 'log': {
          const step = effect.command;
          const feeds = step.kind === 'succeed' ? { feeds: preSwitchFeedsOf(collected, step) } : undefined;
          try {
            await this.#log(name, { database: reference!, step, ...feeds });
            log.info(
              { database: name, step: step.kind, ...('reason' in step && { reason: step.reason }) },
              'a switch took a step',
            );
          } catch (err) {
            if (!(err instanceof TercetError)) throw err;
            log.warn({ database: name, step: step.kind, err }, 'a step of a switch is not confirmed');
          }
          return undefined;
        }
      }
    };
    const steps = leadStrategySwitch<Target>();
    for (let step = steps.next(); step.done !== true;) step = steps.next(await perform(step.value));
  }

  async #compare(name: string, identity: string, signal: AbortSignal): Promise<ComparisonOutcome> {
    const { comparisons } = this.#participant;
    const isWanted = () => this.#view(name, identity) !== undefined;
    const onProgress = (documents: number) => comparisons.set(name, documents);
    const comparing = this.#context.compareDatabases([name], { isWanted, onProgress, signal });
    const result = await comparing.finally(() => comparisons.delete(name));
    if (result === undefined) return { kind: 'gap', reason: 'The leader was interrupted.' };
    const [found, gap] = [result.differing[0], result.gaps.get(name)];
    if (found !== undefined) return { kind: 'differ', reason: formatDifference(found) };
    return gap === undefined ? { kind: 'equal' } : { kind: 'gap', reason: gap };
  }

  async #requestAsLeader(
    name: string,
    { nodes, request, timeoutMs }: Extract<StrategySwitchEffect<Target>, { kind: 'ask' }>,
    collected: CollectedResponses,
  ): Promise<StrategySwitchStatusByNode> {
    const isStatusPoll = request.op === 'standing';
    const base = this.#context.databases.replication(name).switching?.base ?? '';
    const roles = isStatusPoll ? rolesIn(collected.statuses, base) : undefined;
    const statuses = await this.#request(name, nodes, request, timeoutMs, roles);
    if (isStatusPoll) collected.statuses = statuses;
    if (request.op === 'shut') collected.feeds.clear();
    for (const { feed, own } of statuses.values()) {
      // The nodes of a region share their feed, and the sequence mappings of any of them will do.
      if (feed !== undefined) collected.feeds.set(own.incarnation, { ...feed, incarnation: own.incarnation });
    }
    return statuses;
  }

  #request(
    name: string,
    nodes: readonly string[],
    request: StrategySwitchStepRequest,
    timeoutMs: number,
    roles?: SwitchBaseAndSourceNodes,
  ) {
    const { reference = 0, switching } = this.#context.databases.replication(name);
    const envelope = { name, reference, prepared: switching?.prepared, roles, question: request };
    return this.#participant.requestStep(nodes, envelope, timeoutMs);
  }

  #log(name: string, entry: Omit<StrategySwitchRaftCommand, 'atMs' | 'kind'>): Promise<void> {
    const { clock, cluster } = this.#context;
    return cluster.logSwitch(name, { ...entry, kind: 'switch', atMs: clock.now() });
  }

  #view(name: string, identity: string): StrategySwitchLeaderView<Target> | undefined {
    const { clock, cluster, databases } = this.#context;
    const state = databases.replication(name).switching;
    if (state?.identity !== identity || !cluster.log.isLeading) return undefined;
    return { ...this.#topology(name, state.to), state, now: clock.monotonic() };
  }

  #topology(name: string, to: Target): StrategySwitchTopology {
    const { cluster, databases, leaderless, releases, self } = this.#context;
    const { leader = self, members } = cluster.status();
    const owners = leaderless.placementOf(name)?.owners.map((node) => ({ node }));
    return {
      from: { strategy: databases.replication(name).strategy, owners },
      to,
      leader,
      members: members.map((member) => ({
        name: member.name,
        hasDocuments: member.kind !== 'witness',
        canSwitch: releases.runsAtLeast(member.name, '0.4.0') !== false,
      })),
    };
  }
}

/** The other replicas become copies of the base, so an odd copy there would replace all right ones. */
function findDifferingReplicasBlockers(databases: Databases, name: string): StrategySwitchProgressSurvey['blockers'] {
  const found = readCheckRecord(databases).differing.find(({ database }) => database === name);
  return found === undefined ? [] : [{ kind: 'replicas_differ', node: null, reason: formatDifference(found) }];
}

function formatDifference({ database, nodes }: DifferingDatabase): string {
  const odd = nodes.length === 0 ? '' : `, with odd copies on ${nodes.join(', ')}`;
  return `The replicas differ${odd}. A switch could lose the right copies, so run "tercet check --database ${database} --repair" first.`;
}

function rolesIn(statuses: StrategySwitchStatusByNode, base: string): SwitchBaseAndSourceNodes | undefined {
  const baseNode = findNodeServingBaseReplica(statuses, base);
  const feeds = new Set([...statuses.values()].map(({ own }) => own.incarnation));
  feeds.delete(base);
  const sources = [...feeds].flatMap((incarnation) => {
    const node = findNodeServingBaseReplica(statuses, incarnation);
    return node === undefined ? [] : [{ node, incarnation }];
  });
  return baseNode === undefined ? undefined : { baseNode, sources };
}

function preSwitchFeedsOf(
  { feeds }: CollectedResponses,
  { at: { incarnation, place } }: SwitchCutoverCommand,
): readonly PreSwitchFeed[] {
  const others = [...feeds.values()].filter((feed) => feed.incarnation !== incarnation);
  return [{ incarnation, chapters: feeds.get(incarnation)?.chapters ?? [], end: place }, ...others];
}

function nodesOf(
  topology: StrategySwitchTopology,
  statuses: ReadonlyMap<string, StrategySwitchStepResponse>,
  base: string,
): StrategySwitchProgressSurvey['nodes'] {
  const baseNode = findNodeServingBaseReplica(statuses, base);
  const copying = nodesNeedingStrategySwitchCopy(topology, statuses, base);
  const toGo = strategySwitchBacklogByNode(topology, statuses, base);
  const roleOf = (node: string) => {
    if (!statuses.has(node)) return 'silent';
    if (node === baseNode) return 'base';
    if (copying.includes(node)) return 'copies';
    return isReplicaHolder(topology.to, node) ? 'keeps' : 'drops';
  };
  return nodesRequiredForStrategySwitch(topology).map((node) => {
    const { copy, ...sizes } = statuses.get(node) ?? {};
    const isDropped = isReplicaHolder(topology.from, node) && !isReplicaHolder(topology.to, node);
    const isCopyComplete = (copy?.place ?? 0) > 0;
    return { ...sizes, node, role: roleOf(node), isDropped, isCopyComplete, changesToGo: toGo.get(node) };
  });
}

function noSwitchError(): TercetError {
  return failure('not_found', 'The database is not being switched.');
}
