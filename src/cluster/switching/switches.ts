/** Begins, shows and cancels switches. On the cluster's leader it also does what core/leading.ts says, for each switch. */

import { isSystemDatabase } from '../../database/databases.ts';
import type { Switching } from '../../database/model.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { SwitchEntry } from '../../log/catalog/commands.ts';
import type { FormerFeed } from '../../replication/former-feeds.ts';
import { isHolder, type Succeed } from '../../replication/switch-state.ts';
import { BackgroundTask } from '../../runtime/background-task.ts';
import type { Log } from '../../runtime/log.ts';
import type { Random } from '../../runtime/ports.ts';
import type { SwitchServices, SwitchSurvey, SwitchWish } from '../../services/switching.ts';
import type { Roles } from './copying.ts';
import { leadSwitch, pauseMsMax, pauseMsOver, type SwitchEffect, standingMsMax, type View } from './core/leading.ts';
import {
  baseNodeOf,
  changesToGo,
  chooseBase,
  confirmers,
  copiers,
  hindrancesOf,
  type Situation,
  type Standings,
  type SwitchQuestion,
} from './core/standing.ts';
import { Participant, type ParticipantContext } from './participant.ts';
import type { ToldStanding } from './switch-messages.ts';

type Target = Switching['to'];

const afterDefect = { firstMs: pauseMsMax, holdsWakes: true };

export interface SwitchesContext extends ParticipantContext {
  readonly random: Random;
  readonly log: Log;
}

/** What the leader has heard in one switch. */
interface Heard {
  /** Of the last look. */
  standings: Standings;
  /** The feeds that have ended in the present try, by incarnation. */
  readonly feeds: Map<string, Omit<FormerFeed, 'end'>>;
}

export class Switches implements SwitchServices {
  readonly #context: SwitchesContext;
  readonly #participant: Participant;
  /** By the name of the database. A task has work only while this node leads, and ends with its switch. */
  readonly #tasks = new Map<string, BackgroundTask>();
  #stops: readonly (() => void)[] = [];

  constructor(context: SwitchesContext) {
    this.#context = context;
    this.#participant = new Participant(context);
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

  async survey(name: string, wished?: Target): Promise<SwitchSurvey> {
    const { clock, cluster, databases } = this.#context;
    const { reference, switching } = databases.replication(name);
    if (reference === undefined || isSystemDatabase(name))
      throw failure('bad_request', 'A system database, or a database of one node alone, keeps its strategy.');
    const to = wished === undefined ? switching?.to : cluster.placeSuccessor(name, wished);
    if (to === undefined) throw noSwitch();
    const situation = this.#situation(name, to);
    const [nodes, askedAt] = [confirmers(situation), clock.monotonic()];
    const standings = await this.#ask(name, nodes, { op: 'standing' }, standingMsMax);
    const pauseMs = pauseMsOver(standings.size === nodes.length ? Math.round(clock.monotonic() - askedAt) : 0);
    const base = wished === undefined ? switching?.base : chooseBase(situation, standings);
    return {
      to,
      base,
      pauseMsMax: pauseMs,
      hindrances: hindrancesOf(situation, standings, base),
      nodes: nodesOf(situation, standings, base ?? ''),
    };
  }

  async begin(name: string, wish: SwitchWish): Promise<string> {
    const { cluster, databases, random } = this.#context;
    cluster.log.requireLeading();
    const { reference } = databases.replication(name);
    const { base, hindrances, to: placed } = await this.survey(name, wish.to);
    const lasting = hindrances.filter(({ kind }) => kind !== 'busy');
    if (lasting.length > 0) {
      const code = lasting.every(({ kind }) => kind === 'no_room') ? 'insufficient_storage' : 'precondition_failed';
      throw failure(code, lasting.map(({ reason }) => reason).join(' '));
    }
    if (base === undefined) throw failure('service_unavailable', 'No region has a leader; try again.');
    const identity = random.hex(8);
    // An owner that lacks the base's records at `succeed` must be filled before it answers.
    const owners = placed.owners?.map((owner) => ({ ...owner, joined: identity }));
    const to = (owners === undefined ? placed : { ...placed, owners }) as Target;
    const plan = { identity, resolver: wish.resolver };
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
    if (identity === undefined) throw noSwitch();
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
    const task = new BackgroundTask({ clock, run, onFailure, backoff: afterDefect });
    this.#tasks.set(name, task);
  }

  async #lead(name: string, task: BackgroundTask): Promise<void> {
    const { databases, log } = this.#context;
    const { reference, switching } = databases.replication(name);
    if (switching === undefined) {
      this.#tasks.delete(name);
      return void task.close();
    }
    const heard: Heard = { standings: new Map(), feeds: new Map() };
    const perform = async (effect: SwitchEffect<Target>) => {
      switch (effect.kind) {
        case 'look':
          if (effect.afterMs > 0) await task.pause(effect.afterMs);
          return task.isClosed ? undefined : this.#view(name, switching.identity);
        case 'ask':
          return this.#askAsLeader(name, effect, heard);
        case 'log': {
          const step = effect.command;
          const feeds = step.kind === 'succeed' ? { feeds: formerFeeds(heard, step) } : undefined;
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
    const steps = leadSwitch<Target>();
    for (let step = steps.next(); step.done !== true; ) step = steps.next(await perform(step.value));
  }

  async #askAsLeader(
    name: string,
    { nodes, question, timeoutMs }: Extract<SwitchEffect<Target>, { kind: 'ask' }>,
    heard: Heard,
  ): Promise<Standings> {
    const isLook = question.op === 'standing';
    const base = this.#context.databases.replication(name).switching?.base ?? '';
    const roles = isLook ? rolesIn(heard.standings, base) : undefined;
    const standings = await this.#ask(name, nodes, question, timeoutMs, roles);
    if (isLook) heard.standings = standings;
    if (question.op === 'shut') heard.feeds.clear();
    for (const { feed, own } of standings.values()) {
      // The nodes of a region share their feed, and the landmarks of any of them will do.
      if (feed !== undefined) heard.feeds.set(own.incarnation, { ...feed, incarnation: own.incarnation });
    }
    return standings;
  }

  #ask(name: string, nodes: readonly string[], question: SwitchQuestion, timeoutMs: number, roles?: Roles) {
    const { reference = 0, switching } = this.#context.databases.replication(name);
    return this.#participant.ask(nodes, { name, reference, prepared: switching?.prepared, roles, question }, timeoutMs);
  }

  #log(name: string, entry: Omit<SwitchEntry, 'atMs' | 'kind'>): Promise<void> {
    const { clock, cluster } = this.#context;
    return cluster.logSwitch(name, { ...entry, kind: 'switch', atMs: clock.now() });
  }

  #view(name: string, identity: string): View<Target> | undefined {
    const { clock, cluster, databases } = this.#context;
    const state = databases.replication(name).switching;
    if (state?.identity !== identity || !cluster.log.isLeading) return undefined;
    return { ...this.#situation(name, state.to), state, now: clock.monotonic() };
  }

  #situation(name: string, to: Target): Situation {
    const { cluster, databases, leaderless, self, transport } = this.#context;
    const { leader = self, members } = cluster.status();
    const isEarlier = (node: string) => {
      const link = transport.linkState(node);
      return link.kind === 'up' ? link.isOldest === true : link.kind === 'down' && link.isTooOld === true;
    };
    const owners = leaderless.place(name)?.owners.map((node) => ({ node }));
    return {
      from: { strategy: databases.replication(name).strategy, owners },
      to,
      leader,
      members: members.map((member) => ({
        name: member.name,
        hasDocuments: member.kind !== 'witness',
        canSwitch: member.name === self || !isEarlier(member.name),
      })),
    };
  }
}

function rolesIn(standings: Standings, base: string): Roles | undefined {
  const baseNode = baseNodeOf(standings, base);
  const feeds = new Set([...standings.values()].map(({ own }) => own.incarnation));
  feeds.delete(base);
  const sources = [...feeds].flatMap((incarnation) => {
    const node = baseNodeOf(standings, incarnation);
    return node === undefined ? [] : [{ node, incarnation }];
  });
  return baseNode === undefined ? undefined : { baseNode, sources };
}

function formerFeeds({ feeds }: Heard, { at: { incarnation, place } }: Succeed): readonly FormerFeed[] {
  const others = [...feeds.values()].filter((feed) => feed.incarnation !== incarnation);
  return [{ incarnation, chapters: feeds.get(incarnation)?.chapters ?? [], end: place }, ...others];
}

function nodesOf(
  situation: Situation,
  standings: ReadonlyMap<string, ToldStanding>,
  base: string,
): SwitchSurvey['nodes'] {
  const baseNode = baseNodeOf(standings, base);
  const copying = copiers(situation, standings, base);
  const toGo = changesToGo(situation, standings, base);
  const roleOf = (node: string) => {
    if (!standings.has(node)) return 'silent';
    if (node === baseNode) return 'base';
    if (copying.includes(node)) return 'copies';
    return isHolder(situation.to, node) ? 'keeps' : 'drops';
  };
  return confirmers(situation).map((node) => {
    const { copy, ...sizes } = standings.get(node) ?? {};
    const isDropped = isHolder(situation.from, node) && !isHolder(situation.to, node);
    const isCopyWhole = (copy?.place ?? 0) > 0;
    return { ...sizes, node, role: roleOf(node), isDropped, isCopyWhole, changesToGo: toGo.get(node) };
  });
}

function noSwitch(): TercetError {
  return failure('not_found', 'The database is not being switched.');
}
