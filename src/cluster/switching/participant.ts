/** The part of every node in a switch: it does what the leader's questions say (core/standing.ts), and tells how it stands. */

import { isLogged } from '../../config/strategies.ts';
import type { Database } from '../../database/database.ts';
import type { Databases } from '../../database/databases.ts';
import type { Switching } from '../../database/model.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { countersOf, countersText } from '../../log/state-transfer/changes.ts';
import type { CommandLog } from '../../log/writes/command-log.ts';
import type { Inbox } from '../../peers/inbox.ts';
import { PeerRefusal } from '../../peers/peer-acceptor.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { tryRequestPeer } from '../../peers/typed-requests.ts';
import { chapterAt } from '../../replication/chapters.ts';
import type { Clock } from '../../runtime/ports.ts';
import { within } from '../../runtime/within.ts';
import type { LeaderlessServices } from '../../services/leaderless-services.ts';
import type { Wholeness } from '../../services/wholeness.ts';
import { DatabaseKeys } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';
import type { Cluster } from '../cluster.ts';
import type { NodeSwitchCopying, Roles } from './copying.ts';
import type { Standing, SwitchQuestion } from './core/standing.ts';
import { Landmarks, readPage } from './landmarks.ts';
import { type Asked, switchFeedMessage, switchQuestionMessage, type ToldStanding } from './switch-messages.ts';

const applyMsMax = 2_000;

export interface ParticipantContext {
  readonly self: string;
  readonly store: Store;
  readonly databases: Databases;
  readonly cluster: Cluster;
  readonly region: { readonly log: CommandLog };
  readonly leaderless: Pick<LeaderlessServices, 'place'>;
  readonly wholeness: Pick<Wholeness, 'holdsUp'>;
  readonly copying: NodeSwitchCopying;
  readonly inbox: Pick<Inbox, 'answer'>;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
  readonly clock: Clock;
  /** Undefined: the node cannot tell. */
  readonly freeBytes: () => Promise<number | undefined>;
  readonly onDefect: (error: unknown) => void;
}

export class Participant {
  readonly #context: ParticipantContext;
  /** By name, for the switches whose roles this node has heard. */
  readonly #begun = new Map<string, { readonly prepared: number; readonly landmarks?: Landmarks }>();

  constructor(context: ParticipantContext) {
    this.#context = context;
    const { databases, inbox } = context;
    inbox.answer(switchQuestionMessage, (_, asked) => this.#answer(asked));
    inbox.answer(switchFeedMessage, (_, { base, name, since }) => {
      const database = databases.has(name) ? databases.get(name) : undefined;
      if (database === undefined || database.incarnation !== base) throw new PeerRefusal('the base is not here');
      return readPage(database, since);
    });
    databases.follow((name) => {
      if (this.#begun.get(name)?.prepared !== databases.replication(name).switching?.prepared) this.#begun.delete(name);
    });
  }

  /** The standings of those nodes that answer in time. This node may be among them. */
  async ask(nodes: readonly string[], asked: Asked, timeoutMs: number): Promise<Map<string, ToldStanding>> {
    const { clock, self, transport } = this.#context;
    const askOne = (node: string) =>
      node === self
        ? within(clock, timeoutMs, this.#answer(asked).catch(unlessRefused))
        : tryRequestPeer(transport, node, switchQuestionMessage, asked, timeoutMs);
    const told = await Promise.all(nodes.map(askOne));
    return new Map(nodes.flatMap((node, at) => (told[at] === undefined ? [] : [[node, told[at]]])));
  }

  async #answer(asked: Asked): Promise<ToldStanding> {
    const { cluster, databases } = this.#context;
    const { name, prepared = 0, question, reference, roles } = asked;
    const closed = 'closed' in question ? question.closed : undefined;
    await cluster.appliedThrough(closed ?? Math.max(reference, prepared), applyMsMax);
    const database = databases.get(name);
    const inForce = () => {
      const { switching, ...now } = databases.replication(name);
      const isOver = closed !== undefined && (switching?.closed !== closed || databases.get(name) !== database);
      if (now.reference !== reference || isOver) throw failure('conflict', 'That step of the switch is over.');
      return switching;
    };
    const switching = inForce();
    if (roles !== undefined && switching?.prepared === prepared) this.#steer(database, switching, roles);
    const sizes = question.op === 'standing' ? await this.#sizes(database) : undefined;
    await this.#act(database, question);
    return { bytes: 0, ...sizes, ...this.#standing(database, inForce(), question) };
  }

  async #act(database: Database, question: SwitchQuestion): Promise<void> {
    const { copying } = this.#context;
    const { name } = database;
    switch (question.op) {
      case 'standing':
        return;
      case 'shut': {
        await database.gate.shut();
        // A write whose time ran out is in the log, too.
        const log = this.#logOf(name);
        return log?.settled().finally(log.expedite());
      }
      case 'end':
        database.gate.seal();
        return this.#logOf(name)?.barrier() ?? database.submitPastGate(() => undefined);
      case 'gather':
        return copying.gather(name, question.ends);
      case 'reach':
        return copying.reach(name, question.at);
    }
  }

  /** The log that carries the content of the database here. */
  #logOf(name: string): CommandLog | undefined {
    const { cluster, databases, region } = this.#context;
    const replication = databases.replication(name);
    if (isLogged(replication)) return cluster.log;
    return replication.region === undefined ? undefined : region.log;
  }

  #steer(database: Database, { base, prepared }: Switching, roles: Roles): void {
    const { copying, leaderless, onDefect, transport } = this.#context;
    const { name } = database;
    const hasReaders = database.incarnation !== base && leaderless.place(name)?.isOwner !== false;
    const begun = this.#begun.get(name) ?? { prepared, ...(hasReaders && { landmarks: new Landmarks() }) };
    this.#begun.set(name, begun);
    copying.steer(name, roles);
    const read = async (since: string) =>
      this.#begun.get(name) === begun
        ? tryRequestPeer(transport, roles.baseNode, switchFeedMessage, { name, base, since })
        : undefined;
    begun.landmarks?.advance(database, read).catch(unlessRefused).catch(onDefect);
  }

  async #sizes(database: Database): Promise<Pick<Standing, 'bytes' | 'freeBytes' | 'isFull'>> {
    const { freeBytes, store } = this.#context;
    const { externalBytes, fileBytes } = await database.info();
    const health = store.health();
    const isFull = health.kind === 'read_only' && health.cause === 'disk_full';
    // The store does not count the newest writes.
    return { bytes: fileBytes || externalBytes, freeBytes: await freeBytes(), isFull };
  }

  #standing(database: Database, switching: Switching | undefined, { op }: SwitchQuestion): Omit<ToldStanding, 'bytes'> {
    const { copying, databases, region, store } = this.#context;
    const { feed, incarnation, name, place } = database;
    const counters = countersText(countersOf(store, new DatabaseKeys(databases.numberOf(name))));
    const { copy, ...figures } = copying.standing(name);
    return {
      ...figures,
      documents: database.documentCount(),
      own: { incarnation, place, chapter: chapterAt(feed.chapters, place), counters },
      copy: copy && switching && { ...copy, incarnation: switching.base },
      isFollower: this.#logOf(name) === region.log && !region.log.isLeading,
      ...this.#hindrance(name, switching),
      feed:
        op === 'end' || op === 'gather'
          ? { chapters: feed.chapters, landmarks: this.#begun.get(name)?.landmarks?.all ?? [] }
          : undefined,
    };
  }

  #hindrance(name: string, switching: Switching | undefined): Pick<ToldStanding, 'hindrance' | 'isStuck'> {
    const { leaderless, store, wholeness } = this.#context;
    const waits = (hindrance: string, isStuck = false) => ({ hindrance, isStuck });
    const place = leaderless.place(name);
    if (store.health().kind !== 'writable') return waits('has a disk that takes no writes');
    if (wholeness.holdsUp(name, 'read') || (place?.isOwner === true && !place.isWhole))
      return waits('is bootstrapping');
    if (switching === undefined) return {};
    if (!this.#begun.has(name)) return waits('has not begun yet');
    const { hindrance, isStuck } = this.#begun.get(name)!.landmarks ?? {};
    return hindrance === undefined ? {} : waits(hindrance, isStuck);
  }
}

/** A refusal counts as no answer. Any other error is a defect. */
function unlessRefused(cause: unknown): undefined {
  if (cause instanceof TercetError || cause instanceof PeerRequestError) return undefined;
  throw cause;
}
