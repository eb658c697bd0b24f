/**
 * Prepares a request to a leaderless database: it needs a replica, and as many more as it asks for.
 *
 *   PUT /carts/c1?w=3            Tercet-Quorum: w=3/3; n1,n2,n3       202 where fewer have it in time
 *   GET /carts/c1?r=2            Tercet-Consistency: quorum; r=2/3; n1,n3
 *   GET /carts/_all_docs         Tercet-Consistency: eventual; r=1/3; n1
 *   GET /carts/c1?coordinator=client  Tercet-Consistency: eventual; r=1/3; n1       the client asks the others itself
 *
 * A node without a replica forwards the request to one that has it, and so does a node whose replica is being filled with
 * lists and feeds. Only documents are read by quorum. Lists and feeds show a
 * single replica, and a list that asks for a quorum is refused. A node that cannot keep the requested promise refuses the
 * request.
 */

import type { Database } from '../../database/database.ts';
import type { QuorumReceipt, QuorumWish } from '../../database/writing/writes.ts';
import { failure, type TercetError } from '../../errors/errors.ts';
import type { Mark } from '../../replication/session-marks.ts';
import type { LeaderlessPlace, LeaderlessServices, QuorumReadAnswer } from '../../services/leaderless-services.ts';
import type { ClusterServices } from '../../services/services.ts';
import {
  type DatabaseAccess,
  type Exchange,
  forwardedHeader,
  noTerms,
  type Settled,
  type Terms,
  writeMark,
} from '../exchange/exchange.ts';
import { oneOf, queryParameters, wholeNumber } from '../input/parameters.ts';
import { holdSmallBody } from './at-leader.ts';
import { inSession } from './session.ts';

/** Endpoints that give the same answer on all nodes, or that concern one node only. */
const anywhere: ReadonlySet<string> = new Set([
  '_replication',
  '_security',
  '_people',
  '_revs_limit',
  '_purged_infos_limit',
  '_compact',
  '_view_cleanup',
]);

/** Endpoints for data that each replica has by itself. */
const ofOneReplica: ReadonlySet<string> = new Set(['_local', '_local_docs', '_quarantine']);

const countNames = ['n', 'r', 'w', 'pr', 'pw'] as const;

/** @throws TercetError at once, even though other errors reject the promise */
export function settleLeaderless(
  exchange: Exchange,
  cluster: ClusterServices,
  access: DatabaseAccess,
): Settled | Promise<Settled> {
  const [name = '', second] = exchange.segments;
  const { leaderless } = exchange.services;
  const place = leaderless?.place(name);
  if (leaderless === undefined || place === undefined) return noTerms;
  if (second !== undefined && anywhere.has(second)) return noTerms;
  mustBelong(exchange, cluster, access);
  if (isForClient(exchange)) return aloneTerms(exchange, place, access);
  const wish = quorumWish(exchange, place);
  if (!place.isOwner && exchange.takeOver !== undefined) throw noReplica(place);
  if (!place.isWhole && exchange.takeOver !== undefined) throw notWhole();
  if (!place.isOwner || (!place.isWhole && needsWholeReplica(exchange, access)))
    return passOn(exchange, leaderless, { name, place });
  switch (access) {
    case 'write':
      return inSession(exchange, {
        access,
        settle: () => writeTerms(exchange, place, wish),
        needsHere: () => false,
      });
    case 'read':
      return inSession(exchange, {
        access,
        settle: () => settleRead(exchange, leaderless, { name, place, wish }),
        needsHere: (mark) => !isMetByQuorum(exchange, { name, place, wish }, mark),
      });
    case 'neither':
      return noTerms;
  }
}

/**
 * Whether the request relies on all documents of one replica. Lists, feeds and queries do. So does a write, because a replica that is
 * bootstrapping may lack a validation function.
 */
function needsWholeReplica(exchange: Exchange, access: DatabaseAccess): boolean {
  const [second = ''] = (exchange.segments[1] ?? '').split('/', 1);
  return access !== 'neither' && documentId(exchange) === undefined && !ofOneReplica.has(second);
}

/**
 * Refuses requests on a node that was removed from the cluster: no other node would hear of its writes, and its data may be
 * long out of date, which only `eventual` reads allow. @throws TercetError `removed_from_cluster`
 */
function mustBelong({ query }: Exchange, cluster: ClusterServices, access: DatabaseAccess): void {
  const advice = cluster.removal();
  if (advice === undefined) return;
  const mayBeOld = access === 'read' && query.get('consistency') === 'eventual';
  if (access !== 'neither' && !mayBeOld) throw failure('removed_from_cluster', advice);
}

// --- the client coordinates

/** @throws TercetError `query_parse_error` */
function isForClient({ query }: Exchange): boolean {
  if (!query.has('coordinator')) return false;
  const parameters = queryParameters(query);
  if (oneOf(parameters, 'coordinator', ['node', 'client']) === 'node') return false;
  const name = countNames.find((count) => query.has(count));
  if (name === undefined) return true;
  throw parameters.complaint(`\`${name}\` is the client's own business where it coordinates.`);
}

/**
 * Terms for a client that coordinates: the request concerns this replica alone. No other replica is written to or asked, and no
 * hint is kept.
 */
function aloneTerms(exchange: Exchange, place: LeaderlessPlace, access: DatabaseAccess): Terms {
  if (!place.isOwner) throw noReplica(place);
  const { n } = place.settings;
  const { name } = exchange.services.node;
  const isRead = access === 'read';
  const needsAll = documentId(exchange) !== undefined || needsWholeReplica(exchange, access);
  if (needsAll && !place.isWhole) throw notWhole();
  if (isRead) return readTerms(`eventual; r=1/${n}; ${name}`);
  return {
    writeOptions: { coordinator: 'client' },
    answerMark: { headers: () => ['Tercet-Quorum', `w=1/${n}; ${name}`] },
  };
}

function notWhole(): TercetError {
  return failure(
    'service_unavailable',
    'This replica is bootstrapping, and has only a part of the database: ask another owner.',
  );
}

function noReplica({ owners }: LeaderlessPlace): TercetError {
  const names = owners.join(', ');
  return failure('service_unavailable', `This node has no replica of the database; ${names} have.`);
}

/** The counts that the request names. @throws TercetError `query_parse_error` */
function quorumWish(exchange: Exchange, { settings: { n } }: LeaderlessPlace): QuorumWish {
  const { query } = exchange;
  if (!countNames.some((name) => query.has(name))) return noWish;
  const parameters = queryParameters(query);
  const counts: { -readonly [Name in keyof QuorumWish]: QuorumWish[Name] } = {};
  for (const name of countNames) {
    counts[name] = wholeNumber(parameters, name, { min: name.startsWith('p') ? 0 : 1, max: n });
  }
  if (counts.n !== undefined && counts.n !== n) {
    throw parameters.complaint(`\`n\` is ${n} for this database, and cannot be another one for a request.`);
  }
  return counts;
}

const noWish: QuorumWish = {};

// --- writes

function writeTerms({ services }: Exchange, { owners: all, settings }: LeaderlessPlace, quorum: QuorumWish): Terms {
  const receipts: QuorumReceipt[] = [];
  return {
    writeOptions: { quorum, onQuorum: (receipt) => receipts.push(receipt) },
    answerMark: writeMark(receipts, () => quorumHeader(receipts, quorum.w ?? settings.w)),
    shown: () =>
      receipts.length === 0
        ? [heldBy(all)]
        : receipts.map(({ owners }) => heldBy(owners.length > 0 ? owners : [services.node.name])),
  };
}

/** A write in several parts reports the part that reached the fewest replicas. */
function quorumHeader(receipts: readonly QuorumReceipt[], w: number): string[] {
  const [first, ...others] = receipts;
  if (first === undefined) return [];
  const least = others.reduce((a, b) => (b.reached < a.reached ? b : a), first);
  const who = [...least.owners.toSorted(), ...least.standIns.map((node) => `${node} stands in`)].join(',');
  const met = least.met ? '' : `; asked=${w}`;
  return ['Tercet-Quorum', `w=${least.reached}/${least.n}${met}; ${who}`];
}

// --- reads

interface Reading {
  readonly name: string;
  readonly place: LeaderlessPlace;
  readonly wish: QuorumWish;
}

function settleRead(
  exchange: Exchange,
  leaderless: LeaderlessServices,
  { name, place, wish }: Reading,
): Terms | Promise<Terms> {
  const level = exchange.query.get('consistency');
  if (level !== undefined && level !== 'eventual') {
    throw failure('query_parse_error', 'A leaderless database reads by quorum: ask for `r` replicas.');
  }
  const id = documentId(exchange);
  const r = level === 'eventual' ? 1 : (wish.r ?? place.settings.r);
  if (id === undefined || (r === 1 && place.isWhole)) {
    if (id === undefined && (wish.r ?? 1) > 1) {
      throw failure('query_parse_error', '`r` is for single documents; lists and feeds are of one replica.');
    }
    return readTerms(`eventual; r=1/${place.settings.n}; ${exchange.services.node.name}`);
  }
  const placeBefore = exchange.services.databases.get(name).place;
  return leaderless.read(name, id, wish).then((answer) => ({
    ...readTerms(`quorum; r=${answer.from.length}/${answer.n}; ${answer.from.toSorted().join(',')}`),
    documents: answer.reader,
    shown: (database) => {
      // The document may have changed here while the others were asked.
      if (answer.isAgreed && !database.feed.mayHaveChangedSince(id, placeBefore)) return [heldBy(answer.from)];
      return marksOfJoin(database, answer, exchange.services.node.name);
    },
  }));
}

/** Each replica that has answered may be the only one with a part of the document. */
function marksOfJoin(database: Database, { from, reader }: QuorumReadAnswer, self: string): readonly Mark[] {
  const others = reader === undefined ? [] : from.filter((node) => node !== self);
  return [database.feed.visibleMark(), ...others.map((node) => heldBy([node]))];
}

function heldBy(nodes: readonly string[]): Mark {
  return { kind: 'holders', nodes };
}

/** Whether every quorum that can answer this read has a node that holds the data of the mark. */
function isMetByQuorum(exchange: Exchange, { place: { owners, settings }, wish }: Reading, mark: Mark): boolean {
  const isByOwners =
    settings.quorum === 'strict' && documentId(exchange) !== undefined && !exchange.query.has('consistency');
  if (!isByOwners || mark.kind !== 'holders') return false;
  return owners.filter((owner) => !mark.nodes.includes(owner)).length < (wish.r ?? settings.r);
}

function readTerms(consistency: string): Terms {
  return {
    answerMark: { headers: () => ['Tercet-Consistency', consistency] },
  };
}

/** The document that a GET reads. Undefined for lists, feeds and documents that stay on one replica. */
function documentId({ method, segments }: Exchange): string | undefined {
  const [, second, third] = segments;
  if (second === undefined || (method !== 'GET' && method !== 'HEAD')) return undefined;
  if (!second.startsWith('_')) return second;
  if (second !== '_design' || third === undefined) return undefined;
  return segments.length === 3 || !(segments[3] ?? '').startsWith('_') ? `_design/${third}` : undefined;
}

// --- elsewhere

/** Takes the request to an owner, and to the next one as long as it was certainly not begun. */
async function passOn(
  exchange: Exchange,
  leaderless: LeaderlessServices,
  { name, place }: { readonly name: string; readonly place: LeaderlessPlace },
): Promise<Settled> {
  const { forwarder } = exchange.shared;
  const refusal = () => (place.isOwner ? notWhole() : noReplica(place));
  if (forwarder === undefined) throw refusal();
  // This error makes the node that has forwarded the request ask the next owner.
  if (exchange.header(forwardedHeader) !== undefined) throw failure('not_leader', refusal().reason);
  const reachable = leaderless.reachableOwners(name);
  const isRepeatable = await holdSmallBody(exchange);
  for (const owner of reachable) {
    const url = exchange.services.node.peers.find((peer) => peer.name === owner)?.url;
    if (url === undefined) continue;
    const forwarded = await forwarder.forward(exchange, { name: owner, url }, 'always');
    if (forwarded.kind === 'answered') return 'answered';
    if (!isRepeatable) break;
  }
  throw failure('service_unavailable', `None of the database's replicas (${place.owners.join(', ')}) can be reached.`);
}
