/** HTTP handler (routes.ts) of `/metrics`: the gauges and counters of a node and its replication, for Prometheus. */

import { memoryUsage } from 'node:process';
import { findingLabelsOf } from '../../../core/overview/finding-labels.ts';
import type { ClusterOverview } from '../../../core/overview/overview.ts';
import { replicaShortfallsInOverview } from '../../../core/overview/replica-shortfalls.ts';
import type { LeaderlessMetrics } from '../../../replication/services/leaderless-services.ts';
import type { LiveEditingMetrics } from '../../../replication/services/live-editing.ts';
import type {
  ClusterMember,
  ClusterServices,
  IdentityProviderState,
  NodeServices,
  RaftGroupStatus,
  ReplicatorService,
} from '../../../replication/services/node-services.ts';
import {
  type BackupTarget,
  isBackupPointOverdue,
  readBackupTargetsIfReadable,
} from '../../../storage/database/backup-targets.ts';
import { readCheckRecord } from '../../../storage/database/check-record.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { AckSettings } from '../../../storage/database/model.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { httpLatencyBucketBounds } from '../exchange/http-counters.ts';
import { sendBytesResponse } from '../exchange/respond.ts';
import {
  type PeerOrRegionUnreachableDuration,
  peerUnreachableDurations,
  regionUnreachableDurations,
} from '../exchange/unreachable-peers.ts';

/** Each labelled database adds time series, so their number is limited. */
const labelledDatabasesMax = 100;

export async function handlePrometheusMetrics(exchange: HttpExchange): Promise<void> {
  const { cluster, collaboration, leaderless, monitoring, node, replications } = exchange.services;
  const overview = await monitoring?.overview({ limit: 0 });
  const families = [
    ...nodeMetrics(exchange),
    ...timestampMetrics(exchange),
    ...providerMetrics(exchange.services.access.providers?.()),
    ...diskMetrics(await node.diskSpace?.()),
    ...bucketMetrics(exchange.services),
    ...replicationMetrics(replications),
    ...liveEditingMetrics(collaboration?.metrics()),
    ...(cluster === undefined ? [] : groupMetrics(cluster, exchange.services.databases)),
    ...regionMetrics(exchange.services),
    ...silenceMetrics(exchange.services),
    linkDamageMetric(exchange.services),
    ...(overview === undefined ? [] : overviewMetrics(overview)),
    ...(leaderless === undefined ? [] : leaderlessMetrics(leaderless.metrics())),
  ];
  const text = families.flatMap(formatFamily).join('\n');
  sendBytesResponse(exchange, 200, 'text/plain; version=0.0.4; charset=utf-8', Buffer.from(`${text}\n`));
}

/** All samples of one name. */
interface MetricFamily {
  readonly name: string;
  readonly kind: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly samples: readonly Sample[];
}

interface Sample {
  /** Suffix of the family's name: the parts of a histogram. */
  readonly part?: '_bucket' | '_sum' | '_count';
  readonly labels?: Readonly<Record<string, string>>;
  readonly value: number;
}

function formatFamily({ name, kind, help, samples }: MetricFamily): string[] {
  const rows = samples.map(({ labels = {}, part = '', value }) => `tercet_${name}${part}${labelText(labels)} ${value}`);
  return [`# HELP tercet_${name} ${help}`, `# TYPE tercet_${name} ${kind}`, ...rows];
}

function labelText(labels: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`);
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

function escaped(value: string): string {
  return value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n');
}

function counter(name: string, help: string, samples: readonly Sample[]): MetricFamily {
  return { name, kind: 'counter', help, samples };
}

function gauge(name: string, help: string, ...samples: readonly Sample[]): MetricFamily {
  return { name, kind: 'gauge', help, samples };
}

function booleanSample(isSo: boolean): Sample {
  return { value: isSo ? 1 : 0 };
}

function nodeMetrics({ services, shared: { counters, feeds } }: HttpExchange): MetricFamily[] {
  const { databases, node } = services;
  const methods = [...counters.methods].map(([method, value]) => ({ labels: { method }, value }));
  const statuses = [...counters.statuses].map(([code, value]) => ({ labels: { code: String(code) }, value }));
  const refusals = [...counters.refusals].map(([limit, value]) => ({ labels: { limit }, value }));
  const batches = Object.entries(counters.newsBatches).map(([sent, value]) => ({ labels: { sent }, value }));
  const isWritable = node.storeHealth().kind === 'writable';
  const { lost = 0, repairedBytes = 0 } = node.storeDamage?.() ?? {};
  return [
    gauge('info', 'Which node this is.', { labels: { node: node.name, version: node.version }, value: 1 }),
    gauge('uptime_seconds', 'Since the process began.', { value: Math.floor(process.uptime()) }),
    gauge('resident_memory_bytes', 'Memory of the process.', { value: memoryUsage().rss }),
    gauge('store_writable', '1 while the disk takes writes.', { value: isWritable ? 1 : 0 }),
    gauge(
      'node_filling',
      '1 while this node lacks data and bootstraps from others.',
      booleanSample(services.readiness?.problem() !== undefined),
    ),
    gauge('damaged_values', 'Values that the disk changed, and that are lost here.', { value: lost }),
    counter('mended_bytes_total', 'Bytes that the disk changed and that were put right.', [{ value: repairedBytes }]),
    gauge('databases', 'Databases of this node.', { value: databases.count }),
    gauge(
      'open_conflicts',
      'Documents with more than one leaf that is not deleted, by the strategy of their databases.',
      ...openConflicts(databases),
    ),
    gauge('reclaimable_bytes', 'Replaced revisions and attachments, before compression.', {
      value: databases.compactions.reclaimableBytes,
    }),
    gauge('live_feeds', 'Changes feeds that are held open.', { value: feeds.size }),
    counter(
      'news_batches_total',
      'Batches for subscribers, sent as changes or as a name that makes them read.',
      batches,
    ),
    counter('http_requests_total', 'Requests by method.', methods),
    counter('socket_calls_total', 'The requests that came as calls over a WebSocket.', [
      { value: counters.socketCalls },
    ]),
    counter('http_responses_total', 'Answers by status.', statuses),
    counter('limit_refusals_total', 'Requests and connections that a limit refused, by its name.', refusals),
    counter(
      'write_refusals_total',
      'Writes that a validation function or a quota refused.',
      Object.entries(databases.refusals.counts).map(([by, value]) => ({ labels: { by }, value })),
    ),
    durations(counters),
  ];
}

function openConflicts(databases: Databases): readonly Sample[] {
  const counts = new Map<string, number>();
  for (const { openConflicts, profile } of databases.census.groups())
    counts.set(profile.strategy, (counts.get(profile.strategy) ?? 0) + openConflicts);
  return [...counts].map(([strategy, value]) => ({ labels: { strategy }, value }));
}

function durations({ durationCounts, durationSum }: HttpExchange['shared']['counters']): MetricFamily {
  let below = 0;
  const buckets = [...httpLatencyBucketBounds, Number.POSITIVE_INFINITY].map((bound, at): Sample => {
    below += durationCounts[at] ?? 0;
    const le = Number.isFinite(bound) ? String(bound) : '+Inf';
    return { part: '_bucket', labels: { le }, value: below };
  });
  return {
    name: 'http_response_seconds',
    kind: 'histogram',
    help: 'From a request until its answer begins.',
    samples: [...buckets, { part: '_sum', value: durationSum }, { part: '_count', value: below }],
  };
}

function timestampMetrics({ services, shared }: HttpExchange): MetricFamily[] {
  const date = (name: string, help: string, atMs: number | undefined) =>
    atMs === undefined ? [] : [gauge(name, help, { value: Math.floor(atMs / 1_000) })];
  const targets = readBackupTargetsIfReadable(services.databases);
  const { equal_at: equalAt } = readCheckRecord(services.databases);
  const completeAtMs = targets.flatMap(({ complete_at: at }) => (at === undefined ? [] : Date.parse(at)));
  if (shared.counters.backupAtMs !== undefined) completeAtMs.push(shared.counters.backupAtMs);
  return [
    ...backupPointMetrics(targets, services.clock.now()),
    ...date(
      'last_backup_timestamp_seconds',
      'Moment of the last whole backup of all databases that was taken at this process, or of the last point that lacks nothing.',
      completeAtMs.length === 0 ? undefined : Math.max(...completeAtMs),
    ),
    ...date(
      'replicas_equal_timestamp_seconds',
      'End of the last check that compared all replicas of all databases, and found them equal.',
      equalAt === undefined ? undefined : Date.parse(equalAt),
    ),
    ...date(
      'certificate_expiry_timestamp_seconds',
      'End of the certificate that this node shows.',
      services.tls?.serverCertificate?.validUntilMs,
    ),
  ];
}

function backupPointMetrics(targets: readonly BackupTarget[], nowMs: number): MetricFamily[] {
  if (targets.length === 0) return [];
  const each = (sampleOf: (point: BackupTarget) => Sample) =>
    targets.map((point) => ({ labels: { target: point.target }, ...sampleOf(point) }));
  return [
    gauge(
      'backup_point_timestamp_seconds',
      'Moment of the last point in a target of a continuous backup.',
      ...each(({ made_at: madeAt }) => ({ value: Math.floor(Date.parse(madeAt) / 1_000) })),
    ),
    gauge(
      'backup_point_overdue',
      'Whether that point is older than two intervals and five minutes.',
      ...each((point) => booleanSample(isBackupPointOverdue(point, nowMs))),
    ),
    gauge(
      'backup_point_complete',
      'Whether that point lacks nothing.',
      ...each(({ complete }) => booleanSample(complete)),
    ),
  ];
}

function providerMetrics(states: readonly IdentityProviderState[] | undefined): MetricFamily[] {
  if (states === undefined) return [];
  const each = (isSo: (state: IdentityProviderState) => boolean) =>
    states.map((state) => ({ labels: { provider: state.label }, ...booleanSample(isSo(state)) }));
  return [
    gauge(
      'provider_has_keys',
      'Whether this node can check the tokens of an identity provider.',
      ...each(({ hasKeys }) => hasKeys),
    ),
    gauge(
      'provider_fetch_failing',
      "Whether the last fetch of the provider's keys failed.",
      ...each(({ lastFailure }) => lastFailure !== undefined),
    ),
  ];
}

function diskMetrics(space: { readonly freeBytes: number; readonly sizeBytes: number } | undefined): MetricFamily[] {
  if (space === undefined) return [];
  return [
    gauge('disk_free_bytes', 'Room on the disk of the data directory.', { value: space.freeBytes }),
    gauge('disk_size_bytes', 'Size of that disk.', { value: space.sizeBytes }),
  ];
}

function bucketMetrics({ bucket }: NodeServices): MetricFamily[] {
  if (bucket === undefined || bucket.status().state === 'none') return [];
  const { damagedContents, state } = bucket.status();
  const { damagedReads, failedReads, readBytes, uploadsOnDisk, writtenBytes } = bucket.counters;
  return [
    gauge('bucket_state', '1 for the state of the bucket for attachments.', { labels: { state }, value: 1 }),
    gauge('bucket_damaged_contents', 'Contents with missing or changed objects that reads met in the last day.', {
      value: damagedContents,
    }),
    counter('bucket_read_failures_total', 'Reads of contents that failed, by their cause.', [
      { labels: { cause: 'damaged' }, value: damagedReads },
      { labels: { cause: 'unavailable' }, value: failedReads },
    ]),
    counter('bucket_uploads_on_disk_total', 'Large contents that stayed on the disk.', [{ value: uploadsOnDisk }]),
    counter('bucket_bytes_total', 'Bytes of contents that were read from the bucket, or written to it.', [
      { labels: { way: 'read' }, value: readBytes },
      { labels: { way: 'written' }, value: writtenBytes },
    ]),
  ];
}

function liveEditingMetrics(metrics: LiveEditingMetrics | undefined): MetricFamily[] {
  if (metrics === undefined) return [];
  return [
    gauge('live_documents', 'Documents that are open for live editing.', { value: metrics.liveDocuments }),
    gauge('live_documents_failing', 'Those of them that could not be stored the last time.', {
      value: metrics.failing,
    }),
    gauge('live_editors', 'Editors that are connected to this node.', { value: metrics.editors }),
  ];
}

function replicationMetrics(replications: ReplicatorService): MetricFamily[] {
  const states = Object.entries(replications.states?.() ?? {}).map(([state, value]) => ({ labels: { state }, value }));
  const links = replications.links?.().slice(0, labelledDatabasesMax) ?? [];
  const perLink = (measure: (link: (typeof links)[number]) => number | undefined) =>
    links.flatMap((link): Sample[] => {
      const { database, peer } = link;
      const value = measure(link);
      return value === undefined ? [] : [{ labels: { database, peer }, value }];
    });
  return [
    gauge('replications', 'Replications of this node by state, links between nodes not counted.', ...states),
    gauge(
      'replication_missing_documents',
      'Documents that replications of this node have skipped, until they arrive.',
      { value: replications.countMissing?.() ?? 0 },
    ),
    gauge('multi_leader_backlog', 'Changes of a peer that are not here yet.', ...perLink(({ pending }) => pending)),
    gauge(
      'multi_leader_lag_seconds',
      'Time since this node last had everything of a peer, or began to copy.',
      ...perLink(({ lagMs }) => lagMs / 1_000),
    ),
  ].filter(({ samples }) => samples.length > 0);
}

function groupMetrics(cluster: ClusterServices, { census }: Databases): MetricFamily[] {
  const { applied, commit, epochs, hasQuorum, leader, members, quorum, role, term } = cluster.status();
  const stalenessMs = cluster.stalenessMs();
  const common = [
    gauge('group_term', 'Term of the replication group.', { value: term }),
    gauge('group_is_leader', '1 on the node that leads.', booleanSample(role === 'leader')),
    gauge('group_has_leader', '1 while this node knows of a leader.', booleanSample(leader !== undefined)),
    gauge('group_learners', 'Members without a vote.', { value: learnerCount(members) }),
    gauge('group_epochs', 'Epochs that this node remembers.', { value: epochs.length }),
    gauge('group_commit_index', 'Highest index that cannot be lost any more.', { value: commit }),
    gauge('group_applied_index', 'Highest index that readers of this node see.', { value: applied }),
  ];
  return [
    ...common,
    ...(hasQuorum === undefined ? [] : [gauge('group_has_quorum', '1 with a quorum.', booleanSample(hasQuorum))]),
    ...(quorum === undefined ? [] : quorumGauges(quorum)),
    ...(stalenessMs === undefined ? [] : [staleness(stalenessMs)]),
    gauge(
      'group_ack_policy',
      '1 for the acknowledgement of each single-leader database.',
      ...census.ackPolicies(labelledDatabasesMax).listed.map(policySample),
    ),
    gauge(
      'group_lag_entries',
      'Entries that a member lacks, told by the leader.',
      ...perMember(members, ({ lagEntries }) => lagEntries),
    ),
    gauge(
      'group_lag_seconds',
      'Since when a member has lacked any, told by the leader.',
      ...perMember(members, ({ lagMs }) => lagMs && lagMs / 1_000),
    ),
  ].filter(({ samples }) => samples.length > 0);
}

function regionMetrics({ node, region }: NodeServices): MetricFamily[] {
  if (node.region === undefined) return [];
  const labels = { region: node.region };
  const info = gauge('region_info', 'The region of this node.', { labels, value: 1 });
  const status = region?.status();
  if (status === undefined) return [info];
  const { leader, members, quorum } = status;
  return [
    info,
    gauge('region_has_leader', '1 while this node knows a leader of its region.', {
      labels,
      ...booleanSample(leader !== undefined),
    }),
    gauge('region_voters', 'Members of the region that count for a majority.', { labels, value: quorum?.voters ?? 0 }),
    gauge('region_learners', 'Members of the region without a vote.', { labels, value: learnerCount(members) }),
  ];
}

function learnerCount(members: readonly ClusterMember[]): number {
  return members.filter(({ kind }) => kind === 'learner').length;
}

function silenceMetrics(services: NodeServices): MetricFamily[] {
  const samples = (label: string, silences: readonly PeerOrRegionUnreachableDuration[]) =>
    silences.map(({ name, silentMs }) => ({ labels: { [label]: name }, value: silentMs / 1_000 }));
  return [
    gauge(
      'peer_silent_seconds',
      'For how long another member has not answered.',
      ...samples('peer', peerUnreachableDurations(services)),
    ),
    gauge(
      'region_silent_seconds',
      'For how long no node of another region has answered.',
      ...samples('region', regionUnreachableDurations(services)),
    ),
  ].filter((family) => family.samples.length > 0);
}

/** Each peer begins at 0, so that `increase` sees its first damage. */
function linkDamageMetric({ node: { linkDamage = new Map(), peers } }: NodeServices): MetricFamily {
  const counts = new Map([...peers.map(({ name }) => [name, 0] as const), ...linkDamage]);
  const samples = [...counts].map(([peer, value]) => ({ labels: { peer }, value }));
  return counter('link_damage_total', 'Connections from a peer on which bytes changed, and were dropped.', samples);
}

function overviewMetrics(overview: ClusterOverview): MetricFamily[] {
  const shortfalls = Object.entries(replicaShortfallsInOverview(overview) ?? {});
  const own = overview.nodes.find(({ name }) => name === overview.node)?.health;
  return [
    gauge(
      'finding',
      '1 for each finding of "tercet status", with the first few databases or the members that it names.',
      ...findingLabelsOf(overview).map((labels) => ({ labels, value: 1 })),
    ),
    gauge(
      'databases_by_acknowledging_disks',
      'Databases by the number of disks that have a write when this node acknowledges it.',
      ...(own?.acknowledging_disks ?? []).map(({ databases, disks, strategy }) => ({
        labels: { strategy, disks: String(disks) },
        value: databases,
      })),
    ),
    gauge(
      'databases_at_risk',
      'Databases that cannot be read, or lack data or copies, by the kind of risk.',
      ...shortfalls.map(([risk, { databases }]) => ({ labels: { risk }, value: databases })),
    ),
    gauge(
      'database_at_risk',
      '1 for the first few databases of each risk.',
      ...shortfalls.flatMap(([risk, { names }]) => names.map((database) => ({ labels: { database, risk }, value: 1 }))),
    ),
  ].filter(({ samples }) => samples.length > 0);
}

function leaderlessMetrics({ hints, hintsPending, phi, readRepairs, rounds }: LeaderlessMetrics): MetricFamily[] {
  const pending = [...hintsPending];
  const perOwner = (measure: (backlog: { hints: number; bytes: number }) => number): Sample[] =>
    pending.map(([owner, backlog]) => ({ labels: { owner }, value: measure(backlog) }));
  const byLabel = (label: string, counts: Readonly<Record<string, number>>): Sample[] =>
    Object.entries(counts).map(([name, value]) => ({ labels: { [label]: name }, value }));
  const peers = [...phi].map(([peer, value]) => ({ labels: { peer }, value }));
  const families = [
    gauge('hints_pending', 'Hints that are kept for an owner.', ...perOwner((backlog) => backlog.hints)),
    gauge(
      'hints_pending_bytes',
      'Bytes of the hints that are kept for an owner.',
      ...perOwner((backlog) => backlog.bytes),
    ),
    counter('hints_total', 'Hints by their outcome.', byLabel('outcome', hints)),
    counter('read_repairs_total', 'Replicas that a read found stale.', [{ value: readRepairs }]),
    counter('anti_entropy_rounds_total', 'Comparisons of replicas.', byLabel('outcome', rounds)),
    gauge('peer_phi', "How surprising a peer's silence is.", ...peers),
  ];
  return families.filter(({ samples }) => samples.length > 0);
}

function quorumGauges({ inTouch, needed, voters }: NonNullable<RaftGroupStatus['quorum']>): MetricFamily[] {
  return [
    gauge('group_voters', 'Members that count for a majority.', { value: voters }),
    gauge('group_voters_needed', 'Members that are needed for a majority.', { value: needed }),
    gauge(
      'group_voters_in_touch',
      'Members of these that the leader hears, as the leader reports.',
      ...(inTouch === undefined ? [] : [{ value: inTouch }]),
    ),
  ];
}

function policySample([database, { policy, followers, onTimeout }]: readonly [string, AckSettings]): Sample {
  const ack = policy === 'semi-sync' ? `semi-sync(${followers})` : policy;
  return { labels: { database, ack, on_timeout: onTimeout }, value: 1 };
}

function staleness(stalenessMs: number): MetricFamily {
  return gauge('group_staleness_seconds', 'Greatest possible age of the data that this node reads.', {
    value: stalenessMs / 1_000,
  });
}

function perMember(
  members: readonly ClusterMember[],
  measure: (member: ClusterMember) => number | undefined,
): Sample[] {
  // A node that lost its disk is two members for a while. Labels must not repeat, so the newer disk stands for it.
  const newest = new Map(members.map((member) => [member.name, member]));
  return [...newest.values()].flatMap((member) => {
    const value = measure(member);
    return value === undefined ? [] : [{ labels: { member: member.name }, value }];
  });
}
