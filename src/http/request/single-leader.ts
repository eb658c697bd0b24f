/**
 * Prepares a request to a single-leader database: a write needs the leader, a read needs the consistency that it asks for. A
 * node that cannot keep that promise refuses the request.
 *
 *   PUT /ledger/e1?ack=sync&receipt=true        here where this node leads, else taken to the leader or refused
 *   GET /ledger/e1?consistency=session          with Tercet-After: a position that an earlier answer has told
 *
 * Upkeep of one replica (compaction) needs neither.
 */

import { formatOnBehalfOf } from '../../access/on-behalf-of.ts';
import { leaderWaitMs } from '../../config/config.ts';
import { lateHeader } from '../../database/writing/late-revision.ts';
import type { WriteReceipt } from '../../database/writing/writes.ts';
import { failure, type Subcode, TercetError } from '../../errors/errors.ts';
import { later } from '../../replication/position.ts';
import type { GroupPosition, LeaderServices } from '../../services/services.ts';
import {
  type DatabaseAccess,
  type Exchange,
  forwardedHeader,
  noTerms,
  type Settled,
  type Terms,
  writeMark,
} from '../exchange/exchange.ts';
import { missingVotes } from '../exchange/silence.ts';
import { ackWish } from '../input/ack-parameters.ts';
import { count, flag } from '../input/query.ts';
import { causeHere, goToLeader, holdSmallBody, readBarrier } from './at-leader.ts';
import { notReached, sentMarks } from './session.ts';

/** @throws TercetError at once, even though other errors reject the promise */
export function settleSingleLeader(
  exchange: Exchange,
  cluster: LeaderServices,
  access: DatabaseAccess,
): Settled | Promise<Settled> {
  switch (access) {
    case 'read':
      return settleRead(exchange, cluster);
    case 'write':
      return settleWrite(exchange, cluster);
    case 'neither':
      return noTerms;
  }
}

// --- writes

/** The sender needs no word of overtaken revisions, whose tombstones keep their content. */
const isLate = { onOvertaken: () => {} };

async function settleWrite(exchange: Exchange, cluster: LeaderServices): Promise<Settled> {
  const ack = ackWish(exchange.query);
  const wantsReceipt = flag(exchange.query, 'receipt');
  const { connections } = exchange.shared;
  if (connections.isLeaving && !(await holdSmallBody(exchange))) await connections.mayWriteLong(exchange.startedAtMs);
  const deadline = exchange.services.clock.monotonic() + leaderWaitMs;
  const place = await cluster.leader(leaderWaitMs);
  const isForwarded = place.kind === 'there' && mayForwardEdit(exchange, cluster) && (await holdSmallBody(exchange));
  const isKept = place.kind === 'here' && mayGoOnElsewhere(exchange, cluster) && (await holdSmallBody(exchange));
  const isRepeatable = isForwarded || isKept;
  const isElsewhere = !isRepeatable && place.kind !== 'here';
  if (isElsewhere && (await goToLeader(exchange, cluster, { deadline })) === 'answered') return 'answered';
  const receipts: WriteReceipt[] = [];
  return {
    isRepeatable,
    leadership: cluster,
    writeOptions: {
      ack,
      onBehalfOf: isForwarded ? formatOnBehalfOf(exchange.principal) : undefined,
      onReceipt: (receipt) => receipts.push(receipt),
      ...(exchange.principal.isPeer && exchange.header(lateHeader) !== undefined && isLate),
    },
    answerMark: writeMark(receipts, () => (wantsReceipt ? receiptHeader(receipts) : [])),
    position: () =>
      formatGroupPosition(
        [...receipts, ...sentMarks(exchange, 'write').inLog].reduce(later, cluster.visiblePosition()),
      ),
    shown: ({ incarnation: feed }) => {
      if (receipts.length > 0) return [{ kind: 'entry', feed, through: receipts.reduce(later).index }];
      return undefined;
    },
  };
}

/** Whether a leader that hands over may take the request to the next one. For a forwarded request the follower does that. */
function mayGoOnElsewhere(exchange: Exchange, cluster: LeaderServices): boolean {
  const { forwarder } = exchange.shared;
  const isBrought = exchange.header(forwardedHeader) !== undefined;
  return forwarder !== undefined && !isBrought && cluster.followerWrites === 'forward';
}

/**
 * Whether the request is one document in JSON, PUT under an ordinary id or POSTed. Its handler may still find that it is no
 * plain edit.
 */
function mayForwardEdit(exchange: Exchange, cluster: LeaderServices): boolean {
  const { method, segments } = exchange;
  const [name = '', id, ...below] = segments;
  const isDocument =
    (method === 'POST' && id === undefined) ||
    (method === 'PUT' && id !== undefined && !id.startsWith('_') && below.length === 0);
  const isMultipart = exchange.header('content-type')?.toLowerCase().startsWith('multipart/') === true;
  const isHere = exchange.header(forwardedHeader) === undefined && cluster.followerWrites === 'forward';
  return cluster.forwardsEdits && isHere && isDocument && !isMultipart && !name.startsWith('_');
}

function receiptHeader(receipts: readonly WriteReceipt[]): string[] {
  // For a write in several entries the last receipt says most, but one that missed its policy comes first.
  const last = receipts.find(({ met }) => !met) ?? receipts.at(-1);
  return last === undefined ? [] : ['Tercet-Receipt', shownReceipt(last)];
}

function shownReceipt({ met, policy, term, index, durableOn, elapsedMs }: WriteReceipt): string {
  const milliseconds = Math.round(elapsedMs * 1_000) / 1_000;
  return JSON.stringify({ met, policy, term, index, durable_on: durableOn, milliseconds });
}

// --- reads

/** @throws TercetError `consistency_unavailable`, `bad_request`, `query_parse_error`, ... */
export async function settleRead(exchange: Exchange, cluster: LeaderServices): Promise<Terms> {
  const level = exchange.query.get('consistency') ?? 'linearizable';
  const give = giver(exchange, level);
  const { inLog } = sentMarks(exchange, 'read');
  if (inLog.length > 0)
    await reach(exchange, cluster, inLog.reduce(later)).catch(
      refused(exchange, cluster, notReached, 'session_not_reached'),
    );
  const given = await give(cluster);
  return {
    answerMark: { headers: () => ['Tercet-Consistency', given] },
    position: () => formatGroupPosition(cluster.visiblePosition()),
  };
}

/** Waits for the requested level of consistency, and returns its description for the answer. */
function giver(exchange: Exchange, level: string): (cluster: LeaderServices) => Promise<string> {
  const stalenessMsMax = count(exchange.query, 'max_staleness_ms');
  if ((level === 'bounded') !== (stalenessMsMax !== undefined)) {
    throw failure('query_parse_error', '`consistency=bounded` and `max_staleness_ms` go together.');
  }
  switch (level) {
    case 'linearizable':
      return (cluster) => linearizable(exchange, cluster, 'It cannot be told whether this node is current.');
    case 'session':
      return () => Promise.resolve('session');
    case 'bounded':
      return (cluster) => bounded(exchange, cluster, stalenessMsMax ?? 0);
    case 'eventual':
      return (cluster) => Promise.resolve(`eventual${shownStaleness(cluster.stalenessMs())}`);
    default:
      throw failure('query_parse_error', '`consistency` must be one of linearizable, session, bounded, eventual.');
  }
}

async function linearizable(exchange: Exchange, cluster: LeaderServices, reason: string): Promise<string> {
  const { by } = await readBarrier(exchange, cluster).catch(refused(exchange, cluster, reason));
  return `linearizable;by=${by}`;
}

/** A replica that is too old for the request is brought up to date first. */
async function bounded(exchange: Exchange, cluster: LeaderServices, stalenessMsMax: number): Promise<string> {
  const stalenessMs = cluster.stalenessMs();
  if (stalenessMs !== undefined && stalenessMs <= stalenessMsMax) {
    return `bounded${shownStaleness(stalenessMs)}`;
  }
  const age = stalenessMs === undefined ? 'of unknown age' : `${Math.ceil(stalenessMs)} ms old`;
  return linearizable(exchange, cluster, `The data on this node is ${age}.`);
}

function shownStaleness(stalenessMs: number | undefined): string {
  return stalenessMs === undefined ? '' : `;staleness-ms=${Math.ceil(stalenessMs)}`;
}

async function reach(exchange: Exchange, cluster: LeaderServices, position: GroupPosition): Promise<void> {
  const { databases, region } = exchange.services;
  if (cluster === region?.leadership || databases.replication(exchange.segments[0]!).past !== undefined) {
    // The position may be of another log. A barrier reaches every position that this log has given out.
    await cluster.waitForPosition(position, 0).catch(() => readBarrier(exchange, cluster));
  } else if (position.term >= cluster.visiblePosition().term || !isBeforeCreation(exchange, position)) {
    await cluster.waitForPosition(position, leaderWaitMs);
  }
}

/** A position of an earlier term may have been lost with its leader. That does not matter to a database that was created later. */
function isBeforeCreation({ segments: [name = ''], services }: Exchange, { term }: GroupPosition): boolean {
  const { reference = 0 } = services.databases.replication(name);
  return services.cluster?.status().epochs.some((epoch) => epoch.term > term && epoch.firstIndex <= reference) === true;
}

/** An operating error becomes a refusal that names other levels to ask for. A defect stays a defect. */
function refused(
  exchange: Exchange,
  cluster: LeaderServices,
  reason: string,
  subcode?: Subcode,
): (cause: unknown) => never {
  return (cause) => {
    if (!(cause instanceof TercetError) || cause.code === 'removed_from_cluster') throw cause;
    const advice = causeHere(exchange) ?? missingVotes(exchange.services, cluster);
    const why = [reason, cause.reason, advice].filter(Boolean).join(' ');
    throw failure('consistency_unavailable', `${why} A weaker \`consistency\` may be available.`, {
      subcode,
    });
  };
}

/** Opaque for clients; equal on all nodes. */
function formatGroupPosition({ term, index }: GroupPosition): string {
  return `${term}-${index}`;
}
