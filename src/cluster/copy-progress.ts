/**
 * Tells how far this node has copied the multi-leader databases of others, and how far its own ones go. Backups, nodes that are
 * being filled, readiness and the removal of a node rely on it.
 *
 * The nodes of a region have equal replicas, and their leader answers for all of them how far the region has copied others.
 */

import { isPulled } from '../config/strategies.ts';
import type { Databases } from '../database/databases.ts';
import { json } from '../peers/json-shapes.ts';
import { declareRequest, type PeerRequester, tryRequestPeer } from '../peers/typed-requests.ts';
import {
  answerMsMax,
  changesLeftMax,
  type Extent,
  type Extents,
  type PassedOver,
  type ProgressQuestion,
  pollMs,
  type Question,
} from '../replication/extents.ts';
import { parsePosition } from '../replication/position.ts';
import { pause } from '../runtime/pause.ts';
import type { Clock } from '../runtime/ports.ts';
import type { ClusterMember, CopyProgressService, FillingDatabase } from '../services/services.ts';

/** A backup waits this long for changes that other nodes took before it began. */
const catchUpMsMax = 30_000;

const [attempt, isSo] = [json.string.optional(), json.oneOf(true).optional()];
const extent = json.objectOf<Extent>({
  database: json.string,
  place: json.number,
  error: json.string.optional(),
  passedOver: json.object({ text: json.string, isMissing: json.boolean }).optional(),
  isOwn: isSo,
  isNeeded: isSo,
});

/** replication/extents.ts explains the requests, and departures.ts answers them. */
export const departureMessage = declareRequest('departure', {
  request: json.union('op', {
    extent: { region: json.string.optional(), leaves: isSo, attempt },
    copied: { from: json.string, isAsked: isSo },
    applied: {},
    close: { attempt },
    open: { attempt },
  }),
  response: json.object({ extents: json.array(extent) }),
  timeoutMs: answerMsMax,
});

/** The region of a node: the id of its group, the names of its voters, and which of them leads. */
export interface RegionOfNode {
  readonly group: string;
  readonly voters: readonly string[];
  /** The other voters that answer, and have the disk with which they became voters. */
  readonly answering: readonly string[];
  readonly leader: string | undefined;
}

export interface CopyProgressContext {
  readonly self: string;
  readonly clock: Clock;
  readonly databases: Pick<Databases, 'get' | 'nameOf' | 'names' | 'replication'>;
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
  /** The index through which this node has applied the cluster's log. */
  readonly applied: () => number;
  /** The region whose log carries the content of multi-leader databases here; undefined: this node writes them by itself. */
  readonly region: () => RegionOfNode | undefined;
  readonly transport: PeerRequester;
  /** How far this node has copied the databases of a peer. */
  readonly copiedFrom: (peer: string) => readonly {
    readonly database: string;
    readonly through: string | undefined;
    readonly pending: number | undefined;
    readonly error: string | undefined;
  }[];
  /** Makes this node copy from a peer for some time, if it has that peer's changes on another way. */
  readonly wantLink: (peer: string) => void;
  /** Undefined: the copy of a peer's database lacks no document that it passed over. The caller asks again until that is known. */
  readonly lookAgain: (peer: string, database: string) => PassedOver | undefined;
}

export class NodeCopyProgress implements CopyProgressService {
  readonly #context: CopyProgressContext;

  constructor(context: CopyProgressContext) {
    this.#context = context;
  }

  /** Waits until this node has the changes that others had at the call. Returns the nodes whose changes may be missing. */
  async catchUp(): Promise<readonly string[]> {
    const { clock, region, self } = this.#context;
    const others = this.membersBeside(self);
    const deadline = clock.monotonic() + catchUpMsMax;
    const wanted = await Promise.all(others.map((name) => this.ask(name, { op: 'extent', region: region()?.group })));
    for (;;) {
      const states = await Promise.all(others.map((name, at) => this.#stateOf(name, wanted[at])));
      if (!states.includes('behind') || clock.monotonic() >= deadline)
        return others.filter((_, at) => states[at] !== 'copied');
      await pause(clock, pollMs);
    }
  }

  /** `stuck`: it does not help to wait for a node that does not answer, or for a database that no link copies. */
  async #stateOf(peer: string, has: Extents): Promise<'behind' | 'copied' | 'stuck'> {
    const here = await this.#copiedHere(peer);
    const lacked = has?.filter(({ database, place }) => (here.get(database)?.place ?? 0) < place);
    if (lacked?.length === 0) return 'copied';
    return lacked?.some(({ database, isOwn }) => isOwn !== true || here.has(database)) ? 'behind' : 'stuck';
  }

  /** How far each database of a peer goes, and how far this node has copied it. Undefined: the peer does not answer. */
  async progressFrom(peer: string): Promise<ReadonlyMap<string, Extent & { readonly copied: number }> | undefined> {
    const has = await this.ask(peer, { op: 'extent' });
    if (has === undefined) return undefined;
    const here = await this.#copiedHere(peer);
    return new Map(
      has.map(({ database, place }) => {
        const { error, place: copied = 0 } = here.get(database) ?? {};
        return [database, { database, place, copied, error }];
      }),
    );
  }

  /** Whether all members with documents apply the log as far as this node has. A follower is always a moment behind, so it gets time. */
  async isHeard(): Promise<boolean> {
    const { applied, clock, self } = this.#context;
    const [index, deadline] = [applied(), clock.monotonic() + answerMsMax];
    const hasApplied = async (name: string) => {
      for (;;) {
        const [told] = (await this.ask(name, { op: 'applied' })) ?? [];
        if (told === undefined) return false;
        if (told.place >= index) return true;
        if (clock.monotonic() >= deadline) return false;
        await pause(clock, pollMs);
      }
    };
    return (await Promise.all(this.membersBeside(self).map(hasApplied))).every(Boolean);
  }

  filling(): readonly FillingDatabase[] {
    return this.membersBeside(this.#context.self).flatMap((from) => this.#farBehind(from));
  }

  /** The other members with documents, whether they answer or not. */
  membersBeside(node: string): readonly string[] {
    return this.#context.members().flatMap(({ kind, name }) => (kind === 'witness' || name === node ? [] : [name]));
  }

  /** The databases that peers copy. `_replicator` is not copied, because its replications would run on several nodes. */
  extents({ withRegion }: { readonly withRegion: boolean }): readonly Extent[] {
    const { databases, region } = this.#context;
    const withAll = withRegion || region() === undefined;
    const copied = databases.names().filter((name) => {
      const replication = databases.replication(name);
      return name !== '_replicator' && isPulled(replication) && (withAll || replication.region === undefined);
    });
    return copied.map((database) => ({
      database,
      place: placeOf(databases.get(database).currentSequence()),
      ...(this.#isOwn(database) && { isOwn: true }),
    }));
  }

  async answer(question: ProgressQuestion): Promise<readonly Extent[]> {
    const { applied, region } = this.#context;
    switch (question.op) {
      case 'extent':
        return this.extents({ withRegion: region()?.group !== question.region });
      case 'applied':
        return [{ database: '', place: applied() }];
      case 'copied':
        return (question.isAsked ? undefined : this.#askLeader(question.from)) ?? this.#copiedWholeFrom(question.from);
    }
  }

  async ask(peer: string, question: Question, timeoutMs?: number): Promise<Extents> {
    const answer = await tryRequestPeer(this.#context.transport, peer, departureMessage, question, timeoutMs);
    return answer?.extents;
  }

  async #copiedHere(peer: string): Promise<ReadonlyMap<string, Extent>> {
    const copied = await (this.#askLeader(peer) ?? this.#copiedFrom(peer));
    return new Map(copied.map((extent) => [extent.database, extent]));
  }

  /** Undefined: no other node leads the region, and so copies for this one. */
  #askLeader(from: string): Promise<readonly Extent[]> | undefined {
    const leader = this.#context.region()?.leader;
    if (leader === undefined || leader === this.#context.self) return undefined;
    return this.ask(leader, { op: 'copied', from, isAsked: true }).then((extents) => extents ?? []);
  }

  #copiedFrom(peer: string): readonly Extent[] {
    const { copiedFrom, wantLink } = this.#context;
    wantLink(peer);
    return copiedFrom(peer).map(({ database, error, through = '0' }) => ({
      database,
      error,
      place: placeOf(through),
    }));
  }

  /** Does the same as {@link #copiedFrom}, and also says whether documents are missing that the copy passed over. */
  #copiedWholeFrom(peer: string): readonly Extent[] {
    const areFar = new Set(this.#farBehind(peer).map(({ database }) => database));
    return this.#copiedFrom(peer).map((extent): Extent => {
      const { database } = extent;
      if (extent.place === 0 || areFar.has(database)) return extent;
      const found = this.#context.lookAgain(peer, database);
      return found === undefined ? extent : { database, place: 0, error: found.text, passedOver: found };
    });
  }

  #farBehind(from: string): readonly FillingDatabase[] {
    return this.#context
      .copiedFrom(from)
      .flatMap(({ database, pending = 0 }) =>
        pending > changesLeftMax ? [{ database, from, changesPending: pending }] : [],
      );
  }

  /** False for a replica whose documents are on their way into a database of the cluster. */
  #isOwn(database: string): boolean {
    const { databases } = this.#context;
    const replication = databases.replication(database);
    const target = 'movesInto' in replication ? replication.movesIntoIdentity : undefined;
    return replication.reference === undefined && (target === undefined || databases.nameOf(target) === undefined);
  }
}

function placeOf(sequence: string): number {
  const token = parsePosition(sequence);
  return token.kind === 'position' ? token.position.place : 0;
}
