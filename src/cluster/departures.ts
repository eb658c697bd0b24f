/**
 * Copies the data of a node before the node is removed. Single-leader databases are safe in the group's log. Other databases
 * reach the remaining nodes by the replication that runs anyway:
 *
 *     leader                              n1, which goes              n4, which came lately
 *     what do you have? ───────────────►  calendar: 250,000
 *     how far have you copied n1? ─────────────────────────────────►  calendar: 45,000       refused: 205,000 to go
 *       … asked again, until little is missing
 *     take no more writes ─────────────►  calendar: 250,010           clients of n1 are told to ask another node
 *     how far? ────────────────────────────────────────────────────►  calendar: 250,010      n1 is removed
 *
 * A copy passes over documents that cannot be read there or written here. The nodes then compare everything once more, and the
 * removal waits while documents are missing: see multi-leader/links/second-look.ts.
 *
 * The nodes of a region have equal replicas of multi-leader databases. Only the last one of them has anything to copy, and its leader
 * answers for all of them how far the region has copied others.
 *
 * 1. Every member with documents must have everything, so that all remaining nodes have a copy. A member that does not answer may
 *    lack something, so it holds the removal up.
 * 2. A node that stopped taking writes takes them again by itself some time later, unless it was removed.
 * 3. If the leaving node does not answer, nobody can say what it alone has. It is removed all the same, because operators remove
 *    nodes that are gone for good.
 * 4. A node stays while its region would have no majority without it.
 */

import type { Databases } from '../database/databases.ts';
import { someNames } from '../database/some-names.ts';
import { failure, TercetError } from '../errors.ts';
import type { Inbox } from '../peers/inbox.ts';
import { messages } from '../peers/messages.ts';
import { isObject, objectIn } from '../peers/peer-json.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { parsePosition } from '../replication/position.ts';
import { majorityOf } from '../replication/quorum.ts';
import { pause } from '../runtime/pause.ts';
import type { Clock } from '../runtime/ports.ts';
import { eachSideBySide } from '../runtime/side-by-side.ts';
import type { ComparedReplica, LeaderlessServices } from '../services/leaderless-services.ts';
import type { ClusterMember, Departures, FillingDatabase } from '../services/services.ts';
import { isPulled } from '../strategies.ts';

const answerMsMax = 5_000;
/** A comparison of leaderless replicas reads all of their hash trees, and copies missing documents. */
const comparisonMsMax = 20_000;
/** A node whose link is down for so long counts as gone. */
const silenceMsMin = 5_000;
/** If there are more changes to go than this, the leaving node is not yet told to refuse writes. */
const changesLeftMax = 2_000;
/** After its last write the leaving node waits this long for the others to copy the few missing changes. */
const lastChangesMsMax = 5_000;
/** A backup waits this long for changes that other nodes took before it began. */
const catchUpMsMax = 30_000;
const pollMs = 50;
/** The owners of so many leaderless databases are asked at the same time. */
const askedAtOnce = 64;
/** How long the leaving node refuses writes. This is longer than all steps up to the moment when it hears of its removal. */
const closedMs = 60_000;

/** How far a node has copied a database, or how far the database goes. */
interface Extent {
  readonly database: string;
  readonly place: number;
  readonly error?: string | undefined;
  /** Documents that the copy passed over. `place` is then 0, so that nodes of earlier releases wait, too. */
  readonly passedOver?: PassedOver | undefined;
  /** The cluster does not have the database, so only nodes with one of the same name copy it. */
  readonly isOwn?: true;
  /** Stands for no database: `error` says why the region needs the leaving node. Nodes of earlier releases wait for any error. */
  readonly isNeeded?: true;
}

/** What another node has; undefined: it does not say. */
interface Wanted {
  readonly name: string;
  readonly has: readonly Extent[] | undefined;
}

/** The fate of documents that a copy passed over. */
interface PassedOver {
  /** Continues a sentence that begins with the name of the node that passed over them. */
  readonly text: string;
  /** The documents cannot be copied: it does not help to ask again. */
  readonly isMissing: boolean;
}

type Question =
  /**
   * What do you have? `region` is that of the node that asks, whose replicas need not be compared. `leaves`: the node that is asked
   * shall leave.
   */
  | { readonly op: 'extent'; readonly region?: string | undefined; readonly leaves?: true }
  | { readonly op: 'close' }
  /** The node is not removed after all. */
  | { readonly op: 'open' }
  /** `isAsked`: another node of the region asks, because this one leads. */
  | { readonly op: 'copied'; readonly from: string; readonly isAsked?: true }
  /** Asks how far the node has applied the group's log. */
  | { readonly op: 'applied' };

/** The region of a node: the id of its group, the names of its voters, and which of them leads. */
export interface RegionOfNode {
  readonly group: string;
  readonly voters: readonly string[];
  /** The other voters that answer, and have the disk with which they became voters. */
  readonly answering: readonly string[];
  readonly leader: string | undefined;
}

export interface DeparturesContext {
  readonly self: string;
  readonly clock: Clock;
  readonly databases: Pick<Databases, 'get' | 'nameOf' | 'names' | 'replication'>;
  readonly leaderless: Pick<LeaderlessServices, 'compareAll' | 'place' | 'standingsOf'>;
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
  /** The index through which this node has applied the group's log. */
  readonly applied: () => number;
  /** The region whose log carries the content of multi-leader databases here; undefined: this node writes them by itself. */
  readonly region?: () => RegionOfNode | undefined;
  readonly inbox: Inbox;
  readonly transport: Pick<PeerTransport, 'request' | 'linkState'>;
  /** How far this node has copied the databases of a peer. */
  readonly copiedFrom: (peer: string) => readonly {
    readonly database: string;
    readonly through: string | undefined;
    readonly pending: number | undefined;
    readonly error: string | undefined;
  }[];
  /** Makes this node copy from a peer for some time, if it has that peer's changes on another way. */
  readonly wantLink?: (peer: string) => void;
  /**
   * The fate of documents that the copy of a peer's database passed over; undefined: nothing is missing. The caller asks again
   * until that is known.
   */
  readonly lookAgain: (peer: string, database: string) => PassedOver | undefined;
}

export class NodeDepartures implements Departures {
  readonly #context: DeparturesContext;
  #closedUntil = Number.NEGATIVE_INFINITY;

  constructor(context: DeparturesContext) {
    this.#context = context;
    context.inbox.answer(messages.departure, async (_, bytes) =>
      Buffer.from(JSON.stringify({ extents: await this.#answer(objectIn(bytes) as Question) })),
    );
  }

  isLeaving(): boolean {
    return this.#context.clock.monotonic() < this.#closedUntil;
  }

  async prepare(node: string): Promise<'copied' | 'silent'> {
    if (!(await this.#isThere(node))) {
      await this.#mustHaveOwners(node, []);
      return 'silent';
    }
    const staying = await this.#mustBeNearlyCopied(node);
    const last = await this.#ask(node, { op: 'close' }, comparisonMsMax);
    if (last === undefined) throw unsaid(node);
    const deadline = this.#context.clock.monotonic() + lastChangesMsMax;
    for (;;) {
      const lacking = await this.#lacking(node, staying, last);
      if (lacking.length === 0) return 'copied';
      if (lacking.some(isMissing) || this.#context.clock.monotonic() >= deadline) {
        await this.stay(node);
        throw stillFilling(node, lacking);
      }
      await pause(this.#context.clock, pollMs);
    }
  }

  async foresee(node: string): Promise<'ready' | 'silent' | TercetError> {
    const { self, transport } = this.#context;
    const isThere = node === self || transport.linkState(node).kind === 'up';
    try {
      await (isThere ? this.#mustBeNearlyCopied(node) : this.#mustHaveOwners(node, []));
      return isThere ? 'ready' : 'silent';
    } catch (error) {
      if (error instanceof TercetError) return error;
      throw error;
    }
  }

  /** Returns the nodes that stay. @throws TercetError unless they lack at most a few changes of the node */
  async #mustBeNearlyCopied(node: string): Promise<readonly string[]> {
    const extent = await this.#ask(node, { op: 'extent', leaves: true });
    if (extent === undefined) throw unsaid(node);
    const need = extent.find(({ isNeeded }) => isNeeded === true)?.error;
    if (need !== undefined)
      throw failure('still_filling', `${need}. Nothing was changed; ask again.`, { retryAfterSeconds: 1 });
    const staying = this.#staying(node);
    await this.#mustHaveOwners(node, staying);
    await this.#mustHaveDatabases(node, staying, extent);
    const before = await this.#lacking(node, staying, extent);
    const mustWait = before.some(({ error, passedOver }) => (error ?? passedOver) !== undefined);
    if (changesIn(before) > changesLeftMax || mustWait) throw stillFilling(node, before);
    return staying;
  }

  async stay(node: string): Promise<void> {
    await this.#ask(node, { op: 'open' });
  }

  /**
   * Waits until this node has the changes that others had at the call. Returns the names of nodes whose changes may be missing.
   */
  async catchUp(): Promise<readonly string[]> {
    const { clock, members, self } = this.#context;
    const others = members().filter(({ kind, name }) => name !== self && kind !== 'witness');
    const deadline = clock.monotonic() + catchUpMsMax;
    const region = this.#context.region?.()?.group;
    const wanted = await Promise.all(
      others.map(async ({ name }) => ({ name, has: await this.#ask(name, { op: 'extent', region }) })),
    );
    for (;;) {
      const behind = await this.#behind(wanted);
      const mayCatchUp = behind.some(({ mayCome }) => mayCome);
      if (!mayCatchUp || clock.monotonic() >= deadline) return behind.map(({ name }) => name);
      await pause(clock, pollMs);
    }
  }

  /** How far each database of a peer goes, and how far this node has copied it. Undefined: the peer does not answer. */
  async progressFrom(
    peer: string,
  ): Promise<ReadonlyMap<string, Extent & { readonly copied: number }> | undefined> {
    const has = await this.#ask(peer, { op: 'extent' });
    if (has === undefined) return undefined;
    const here = new Map((await this.#copiedHere(peer)).map((extent) => [extent.database, extent]));
    return new Map(
      has.map(({ database, place }) => {
        const { error, place: copied = 0 } = here.get(database) ?? {};
        return [database, { database, place, copied, error }];
      }),
    );
  }

  /** The nodes that have changes which are not here yet, or that do not say. */
  async #behind(wanted: readonly Wanted[]): Promise<readonly { name: string; mayCome: boolean }[]> {
    const copied = await Promise.all(wanted.map(({ name }) => this.#copiedHere(name)));
    return wanted.flatMap(({ has, name }, at) => {
      const places = new Map(copied[at]!.map(({ database, place }) => [database, place]));
      const lacked = has?.filter(({ database, place }) => (places.get(database) ?? 0) < place);
      // It does not help to wait for a node that does not answer, or for a database that no link copies.
      const mayCome = lacked?.some(({ database, isOwn }) => isOwn !== true || places.has(database)) === true;
      return lacked?.length === 0 ? [] : [{ name, mayCome }];
    });
  }

  /** How far this node has copied a peer. In a region, its leader copies for all of its nodes. */
  async #copiedHere(peer: string): Promise<readonly Extent[]> {
    const { self } = this.#context;
    const leader = this.#context.region?.()?.leader;
    if (leader === undefined || leader === self) return this.#copiedFrom(peer);
    return (await this.#ask(leader, { op: 'copied', from: peer, isAsked: true })) ?? [];
  }

  #copiedFrom(peer: string): readonly Extent[] {
    this.#context.wantLink?.(peer);
    return this.#context.copiedFrom(peer).map(({ database, error, through }) => ({
      database,
      error,
      place: through === undefined ? 0 : placeOf(through),
    }));
  }

  /** Whether all members with documents have applied the log at least as far as this node. */
  async isHeard(): Promise<boolean> {
    const { applied, members } = this.#context;
    const index = applied();
    const nodes = members().filter(({ kind }) => kind !== 'witness');
    const places = await Promise.all(
      nodes.map(async ({ name }) => (await this.#ask(name, { op: 'applied' }))?.[0]?.place),
    );
    return places.every((place) => place !== undefined && place >= index);
  }

  filling(): readonly FillingDatabase[] {
    const { copiedFrom, members, self } = this.#context;
    const others = members().filter(({ name }) => name !== self);
    return others.flatMap(({ name: from }) =>
      copiedFrom(from)
        .filter(({ pending = 0 }) => pending > changesLeftMax)
        .map(({ database, pending = 0 }) => ({ database, from, changesPending: pending })),
    );
  }

  async #answer(question: Question): Promise<readonly Extent[]> {
    const { clock } = this.#context;
    switch (question.op) {
      case 'extent':
        return [...this.#extents(question), ...(question.leaves === true ? this.#needOfRegion() : [])];
      case 'close': {
        this.#closedUntil = clock.monotonic() + closedMs;
        const failed = await this.#compareReplicas();
        return [...this.#extents({ leaves: true }), ...failed];
      }
      case 'open':
        this.#closedUntil = Number.NEGATIVE_INFINITY;
        return [];
      case 'applied':
        return [{ database: '', place: this.#context.applied() }];
      case 'copied': {
        const leader = this.#context.region?.()?.leader;
        const answersHere =
          leader === undefined || leader === this.#context.self || question.isAsked === true;
        if (answersHere) return this.#copiedWholeFrom(question.from);
        return (await this.#ask(leader, { ...question, isAsked: true })) ?? [];
      }
    }
  }

  /** Does the same as {@link #copiedFrom}, and also says whether documents are missing that the copy passed over. */
  #copiedWholeFrom(peer: string): readonly Extent[] {
    const { copiedFrom, lookAgain } = this.#context;
    const far = copiedFrom(peer).filter(({ pending = 0 }) => pending > changesLeftMax);
    const areFar = new Set(far.map(({ database }) => database));
    return this.#copiedFrom(peer).map((extent): Extent => {
      const { database } = extent;
      if (extent.place === 0 || areFar.has(database)) return extent;
      const found = lookAgain(peer, database);
      return found === undefined ? extent : { database, place: 0, error: found.text, passedOver: found };
    });
  }

  /** The databases that peers copy. `_replicator` is not copied, because its replications would run on several nodes. */
  #extents({
    leaves,
    region,
  }: Pick<Extract<Question, { op: 'extent' }>, 'leaves' | 'region'>): readonly Extent[] {
    const { databases } = this.#context;
    const own = this.#context.region?.();
    const areOnOthers = leaves === true ? this.#isRegionSafe(own?.voters ?? []) : own?.group === region;
    const copied = databases.names().filter((name) => {
      const replication = databases.replication(name);
      const isInRegion = own !== undefined && replication.region !== undefined;
      return name !== '_replicator' && isPulled(replication) && !(isInRegion && areOnOthers);
    });
    return copied.map((database) => ({
      database,
      place: placeOf(databases.get(database).currentSequence()),
      ...(this.#isOwn(database) && { isOwn: true }),
    }));
  }

  /** False for a replica whose documents are on their way into a database of the cluster. */
  #isOwn(database: string): boolean {
    const { databases } = this.#context;
    const replication = databases.replication(database);
    const target = 'movesInto' in replication ? replication.movesIntoIdentity : undefined;
    return (
      replication.reference === undefined && (target === undefined || databases.nameOf(target) === undefined)
    );
  }

  /** Invariant 4. */
  #needOfRegion(): readonly Extent[] {
    const { region, self } = this.#context;
    const { answering = [], voters = [] } = region?.() ?? {};
    const members = this.#staying(self);
    const staying = voters.filter((name) => members.includes(name));
    const away = staying.filter((name) => !answering.includes(name));
    if (!voters.includes(self) || away.length === 0) return [];
    if (staying.length - away.length >= majorityOf(staying.length)) return [];
    const error = `The region of ${self} would have no majority without it: bring back ${away.join(', ')}, or remove nodes that are gone for good first`;
    return [{ database: '', place: 0, error, isNeeded: true }];
  }

  /** @throws TercetError for a database of the node that others do not have, such as a replica that a drop has kept */
  async #mustHaveDatabases(node: string, staying: readonly string[], has: readonly Extent[]): Promise<void> {
    const own = has.filter(({ isOwn, place }) => isOwn === true && place > 0).map(({ database }) => database);
    if (own.length === 0) return;
    const answers = await Promise.all(staying.map((name) => this.#ask(name, { op: 'extent' })));
    const known = answers.map((extents) => extents && new Set(extents.map(({ database }) => database)));
    const uncopied = own.filter((database) => known.some((names) => names?.has(database) === false));
    if (uncopied.length === 0) return;
    throw failure(
      'precondition_failed',
      `${node} has ${someNames(uncopied)}, which other nodes do not copy: save the documents that you need and delete it at ${node}, or force the removal.`,
    );
  }

  /**
   * Whether every write of the region is on a node that stays: some majority of its voters has the write, and each majority has one
   * that stays.
   */
  #isRegionSafe(voters: readonly string[]): boolean {
    const { members, self } = this.#context;
    const staying = members().filter(({ name }) => name !== self && voters.includes(name));
    return staying.length > 0 && staying.length * 2 >= voters.length;
  }

  /**
   * Copies documents that only this replica of a leaderless database has to the other owners. Returns the databases for which
   * that failed.
   */
  async #compareReplicas(): Promise<readonly Extent[]> {
    const { databases, leaderless } = this.#context;
    const owned = databases.names().filter((name) => leaderless.place(name)?.isOwner === true);
    const failed: Extent[] = [];
    for (const [database, rounds] of await leaderless.compareAll(owned)) {
      const hasAll = ({ isRejected, outcome }: ComparedReplica) =>
        outcome !== 'failed' && isRejected !== true;
      if (rounds.length === 0 || rounds.some(hasAll)) continue;
      if (rounds.every(({ outcome }) => outcome !== 'failed')) {
        const text = `has some in ${database} that no other owner takes`;
        failed.push({ database, place: 0, error: text, passedOver: { text, isMissing: true } });
        continue;
      }
      const error = rounds.find((round) => round.error !== undefined)?.error ?? 'no other owner answers';
      failed.push({ database, place: 0, error });
    }
    return failed;
  }

  /** @throws TercetError for a leaderless database that would be lost with the node, or have fewer copies than it could */
  async #mustHaveOwners(node: string, staying: readonly string[]): Promise<void> {
    const { databases, leaderless } = this.#context;
    const alone: string[] = [];
    const filling: string[] = [];
    await eachSideBySide(databases.names(), askedAtOnce, async (name) => {
      const { owners = [], standIns = [] } = leaderless.place(name) ?? {};
      if (!owners.includes(node)) return;
      if (owners.length === 1) alone.push(name);
      else if (staying.length > 0 && !(await this.#isOnOthers(name, { node, owners, staying, standIns })))
        filling.push(name);
    });
    if (alone.length > 0) {
      throw failure(
        'precondition_failed',
        `${node} alone holds ${someNames(alone)}, which would be lost: make another node an owner too (PUT /${alone[0]}/_replication with "owners"), delete it, or force the removal.`,
      );
    }
    if (filling.length === 0) return;
    const reason = `Other owners of ${someNames(filling)} do not have everything yet that ${node} has. Nothing was changed; ask again.`;
    throw failure('still_filling', reason, { retryAfterSeconds: 1 });
  }

  /** Whether every owner that stays has all documents, and another voter has the place of any owner that is gone. */
  async #isOnOthers(
    database: string,
    {
      node,
      owners,
      standIns,
      staying,
    }: Readonly<Record<'owners' | 'staying' | 'standIns', readonly string[]>> & { readonly node: string },
  ): Promise<boolean> {
    const { leaderless, members } = this.#context;
    const voters = members().filter(({ kind }) => kind === 'voter');
    const isVoter = (name: string) => name !== node && voters.some((voter) => voter.name === name);
    const isIncomplete = owners.some((owner) => members().every(({ name }) => name !== owner));
    if (isIncomplete && standIns.some(isVoter)) return false;
    const others = owners.filter((owner) => owner !== node && staying.includes(owner));
    const standings = await leaderless.standingsOf(database);
    return others.length > 0 && others.every((owner) => standings.get(owner)?.isWhole === true);
  }

  /** A link may fail for a moment on a busy machine. The node counts as gone only if its link stays down. */
  async #isThere(node: string): Promise<boolean> {
    const { clock, self, transport } = this.#context;
    const deadline = clock.monotonic() + silenceMsMin;
    while (node !== self && transport.linkState(node).kind !== 'up') {
      if (clock.monotonic() >= deadline) return false;
      await pause(clock, pollMs);
    }
    return true;
  }

  /** Members with documents, whether they answer or not. */
  #staying(node: string): readonly string[] {
    return this.#context
      .members()
      .filter(({ kind, name }) => kind !== 'witness' && name !== node)
      .map(({ name }) => name);
  }

  async #lacking(
    node: string,
    staying: readonly string[],
    wanted: readonly Extent[],
  ): Promise<readonly Lack[]> {
    const failed = wanted.filter(({ error }) => error !== undefined);
    const copied = await Promise.all(
      staying.map(async (name) => {
        const extents = await this.#ask(name, { op: 'copied', from: node });
        return { name, has: extents && new Map(extents.map((extent) => [extent.database, extent])) };
      }),
    );
    return [
      ...failed.map((extent) => ({ ...extent, node, changes: 0, of: 0 })),
      ...copied.flatMap(({ has, name }) =>
        wanted.flatMap(({ database, error: isFailed, place: of }): Lack[] => {
          const {
            place = 0,
            error,
            passedOver,
          } = has === undefined ? unanswered : (has.get(database) ?? nothing);
          const changes = of - place;
          if (changes <= 0 || isFailed !== undefined) return [];
          return [{ node: name, database, changes, of, error, passedOver }];
        }),
      ),
    ];
  }

  /** Undefined: the node does not answer, or its release does not know the question. */
  async #ask(
    node: string,
    question: Question,
    timeoutMs = answerMsMax,
  ): Promise<readonly Extent[] | undefined> {
    if (node === this.#context.self) return this.#answer(question);
    try {
      const bytes = Buffer.from(JSON.stringify(question));
      const { extents } = objectIn(
        await this.#context.transport.request(node, messages.departure.kind, bytes, { timeoutMs }),
      );
      return Array.isArray(extents) ? extents.filter(isExtent) : undefined;
    } catch (error) {
      if (error instanceof PeerRequestError) return undefined;
      throw error;
    }
  }
}

/** Stands for a node that is away, or whose release does not know the question. Its copy does not count. */
const unanswered: Partial<Extent> = {
  place: 0,
  error: 'it does not answer: if it is gone for good, remove it first',
};
const nothing: Partial<Extent> = {};

function unsaid(node: string) {
  const reason = `${node} does not say what it has. Nothing was changed; ask again. An older release never says it: update it first, or force the removal.`;
  return failure('still_filling', reason, { retryAfterSeconds: 1 });
}

interface Lack extends Pick<Extent, 'database' | 'error' | 'passedOver'> {
  readonly node: string;
  readonly changes: number;
  readonly of: number;
}

/** Whether documents cannot be copied, so that it does not help to ask again. */
function isMissing({ passedOver }: Lack): boolean {
  return passedOver?.isMissing === true;
}

function changesIn(lacking: readonly Lack[]): number {
  return lacking.reduce((sum, { changes }) => sum + changes, 0);
}

function stillFilling(node: string, lacking: readonly Lack[]) {
  const missing = lacking.filter(isMissing);
  if (missing.length > 0) {
    const shown = missing.slice(0, 3).map(({ node: who, passedOver }) => `${who} ${passedOver?.text}`);
    return failure(
      'precondition_failed',
      `${node} has documents that others cannot take, and would take them with it: ${shown.join('; ')}. Nothing was changed. ` +
        'Put the cause right, edit or delete these documents, and ask again; or give them up with --force (?force=true).',
    );
  }
  const shown = lacking.slice(0, 3).map(({ changes, database, error, node: who, of, passedOver }) => {
    if (passedOver !== undefined) return `${who} ${passedOver.text}`;
    const why = error === undefined ? '' : ` (${error})`;
    return of === 0 ? `${database}${why}` : `${who} lacks ${changes} of ${of} changes of ${database}${why}`;
  });
  const more = lacking.length > shown.length ? `, and ${lacking.length - shown.length} more` : '';
  const reason = `${node} still has changes that other nodes lack: ${shown.join('; ')}${more}. Nothing was changed; ask again.`;
  return failure('still_filling', reason, { retryAfterSeconds: 1 });
}

function placeOf(sequence: string): number {
  const token = parsePosition(sequence);
  return token.kind === 'position' ? token.position.place : 0;
}

function isExtent(value: unknown): value is Extent {
  return isObject(value) && typeof value.database === 'string' && Number.isSafeInteger(value.place);
}
