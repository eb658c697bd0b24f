/** HTTP handlers (routes.ts) of `/livez` and `/readyz`, the health probes for orchestrators and load balancers. */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import type { NodeServices, RaftGroupStatus } from '../../../replication/services/node-services.ts';
import { describeDiskFault, diskLostWritesErrorText } from '../exchange/disk-faults.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import {
  explainLostQuorum,
  regionUnreachableDurations,
  unreachablePeersOrRegionsToJson,
} from '../exchange/unreachable-peers.ts';
import { explainPeerHandshakeFailure } from '../request/leader-forwarding.ts';

const bootstrapRowsMax = 100;

/** Succeeds as long as the process answers. A node that cannot work is no reason for a restart. */
export function handleLivenessProbe(exchange: HttpExchange): void {
  sendJsonResponse(exchange, 200, { status: 'ok' });
}

/** Answers 503 while another node can serve requests better. `?verbose` lists the checks. */
export function handleReadinessProbe(exchange: HttpExchange): void {
  const lack = exchange.services.readiness?.problem();
  const checks = readinessChecks(exchange.services, { isStopping: exchange.shared.connections.isLeaving });
  const failed = hasFailure(checks);
  const isVerbose = exchange.query.has('verbose') && exchange.query.get('verbose') !== 'false';
  const status = failed ? 'not_ready' : 'ok';
  // Damaged values do not make a node unready: all other values are fine. Only the log names them.
  const { lost = 0 } = exchange.services.node.storeDamage?.() ?? {};
  const damage = lost === 0 ? {} : { damaged_values: lost };
  const body =
    failed || isVerbose
      ? {
          status,
          checks,
          ...damage,
          ...(lack?.isReady === true && { notice: lack.reason }),
          ...certificateOf(exchange),
          ...providersOf(exchange),
          ...bootstrapProgressOf(exchange),
          ...silenceOf(exchange),
        }
      : { status };
  sendJsonResponse(exchange, failed ? 503 : 200, body);
}

/** Why `/readyz` fails, by check, for the overview. A node that is being stopped is no finding. */
export function failedReadinessChecks(services: NodeServices): Readonly<Record<string, string>> {
  const checks = readinessChecks(services, { isStopping: false });
  return Object.fromEntries(Object.entries(checks).filter(([, outcome]) => outcome !== 'ok'));
}

function readinessChecks(services: NodeServices, { isStopping }: { readonly isStopping: boolean }) {
  const lack = services.readiness?.problem();
  const own = { ...ownChecks(services, isStopping), ...(lack?.isReady === false && { data: lack.reason }) };
  // A node catches up only once its own checks pass, so it names those first.
  const awaited = hasFailure(own) ? undefined : services.startupCatchUp?.awaited();
  return awaited === undefined ? own : { ...own, peers: `this node has just started, and waits for ${awaited}` };
}

function hasFailure(checks: object): boolean {
  return Object.values(checks).some((outcome) => outcome !== 'ok');
}

/** A region goes on while it is cut off, so the silence of another one does not make a node unready. */
function silenceOf({ services }: HttpExchange): object {
  const silent = unreachablePeersOrRegionsToJson(regionUnreachableDurations(services));
  return silent.length === 0 ? {} : { silent_regions: silent };
}

/** An outage of an identity provider does not make a node unready: it hits all nodes alike, and passwords still work. */
function providersOf({ services }: HttpExchange): object {
  const rows = services.access.providers?.().map(({ hasKeys, label, lastFailure }) => {
    if (!hasKeys) return [label, 'this node has no keys, and answers tokens with 503'];
    // Everybody may ask this, so only the log has the cause, with its addresses.
    return [label, lastFailure === undefined ? 'ok' : 'the last fetch of the keys failed: this node uses older ones'];
  });
  return rows === undefined ? {} : { providers: Object.fromEntries(rows) };
}

/** An expiring certificate does not make a node unready, because it is valid until its end. */
function certificateOf({ services: { clock, tls } }: HttpExchange): object {
  const certificate = tls?.serverCertificate;
  if (certificate === undefined) return {};
  const now = clock.now();
  const ends = now < certificate.validUntilMs ? 'ends soon' : 'has expired';
  return {
    certificate: {
      valid_until: new Date(certificate.validUntilMs).toISOString(),
      ...(now >= certificate.renewFromMs && { advice: `the certificate ${ends}: put a new one in its place` }),
    },
  };
}

/** A node that has caught up once stays ready while it copies, or two nodes that copy from each other would both be unready. */
function bootstrapProgressOf({ services: { copyProgress } }: HttpExchange): object {
  const bootstrapping = copyProgress?.laggingDatabases() ?? [];
  if (bootstrapping.length === 0) return {};
  const rows = bootstrapping
    .slice(0, bootstrapRowsMax)
    .map(({ changesPending, database, from }) => ({ database, from, changes_pending: changesPending }));
  return { filling: rows };
}

const notMemberYet =
  'not a member of the cluster yet: its operator has to add this node with "tercet node add"; a node with a new disk is added automatically';

/** `ok`, or the reason why not. A missing leader counts only if some database needs one. */
function ownChecks(services: NodeServices, isStopping: boolean): Readonly<Record<string, string>> {
  const { cluster, databases, node } = services;
  const store = describeDiskFault(node.storeHealth()) ?? 'ok';
  if (isStopping) return { store, stopping: 'this node is being stopped: ask another one' };
  if (cluster === undefined) return { store };
  const status = cluster.status();
  const membership = membershipOf(status);
  const logs = { ...regionOf(services), ...(status.isCatchingUp && { log: catchingUpWith('the cluster') }) };
  const needsLeader = databases.census.groups().some(({ profile }) => usesLogReplication(profile));
  if (!needsLeader || membership !== 'ok') return { store, membership, ...logs };
  const cause = explainPeerHandshakeFailure({ services }) ?? explainLostQuorum(services, cluster);
  const leader = cause === undefined ? 'no leader is known' : `no leader is known. ${cause}`;
  return { store, membership, ...logs, leader: status.leader === undefined ? leader : 'ok' };
}

function catchingUpWith(group: string): string {
  return `this node is catching up with the leader of ${group}`;
}

/** A region with several nodes needs a leader for its multi-leader databases. */
function regionOf(services: NodeServices): { readonly region?: string } {
  const { region } = services;
  const status = region?.status();
  if (region === undefined || status === undefined) return {};
  const { leader, region: name } = region.regionStatus();
  if (leader !== undefined) return { region: status.isCatchingUp ? catchingUpWith(`${name}`) : 'ok' };
  if (!services.databases.census.groups().some(({ profile }) => profile.isOfRegion)) return { region: 'ok' };
  const cause = explainLostQuorum(services, region.leadership);
  return { region: `no leader is known in ${name}${cause === undefined ? '' : `. ${cause}`}` };
}

/**
 * Founders that wait for each other are ready, because an orchestrator may start the next node only then. While the cluster is
 * split into two groups, the members of either are ready, and a node that belongs to neither waits for an operator.
 */
function membershipOf({ awaitsAdmission, isForgetful, kind, removal, split }: RaftGroupStatus): string {
  if (isForgetful) return diskLostWritesErrorText;
  if (removal !== undefined) return removal.advice;
  if (kind === undefined && split !== undefined) return split.advice;
  return awaitsAdmission ? notMemberYet : 'ok';
}
