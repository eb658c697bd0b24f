/**
 * Collects the status reports of all nodes over the peer links, to answer `GET /_cluster/overview`.
 *
 * The overview waits only briefly for each node. A request stays open after that, and its response serves the next overview. So a
 * far or busy node shows with a report that is slightly old, and does not pass for a silent one.
 */

import type { ClusterEvent } from '../../core/overview/events.ts';
import type {
  ClusterOverview,
  ClusterOverviewNode,
  NodeHealth,
  NodeStatusReport,
} from '../../core/overview/overview.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { awaitWithTimeout } from '../../core/runtime/timeouts.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import { json } from '../../replication/peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../replication/peers/typed-requests.ts';
import type { NodeStatusReportOptions } from '../../replication/services/monitoring.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';

const waitMs = 300;
const reportAgeMsMax = 2_500;

const reportPeerRequest = declarePeerRequest('report', {
  request: json.objectOf<NodeStatusReportOptions>({ limit: json.number.optional(), events: json.number.optional() }),
  // Clients get these parts as they came. An odd value must not hide a node from its operator.
  response: json.objectOf<NodeStatusReport>({
    cluster: json.partOf<NodeStatusReport['cluster']>({}),
    health: json.partOf<NodeHealth>({}).optional(),
    events: json.array(json.partOf<ClusterEvent>({})).optional(),
  }),
  // A node counts as silent once it has left a request open for so long.
  timeoutMs: 1_200,
});

interface OverviewCollectorContext extends Pick<NodeServices, 'node' | 'region'> {
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  readonly clock: Clock;
  readonly own: (options: NodeStatusReportOptions) => Promise<NodeStatusReport>;
}

interface ReportOutcome {
  readonly report: NodeStatusReport | undefined;
  readonly limit: NodeStatusReportOptions['limit'];
  readonly endedAt: number;
}

export class ClusterOverviewCollector {
  readonly #context: OverviewCollectorContext;
  readonly #last = new Map<string, ReportOutcome>();

  constructor(context: OverviewCollectorContext) {
    this.#context = context;
    context.inbox.handleRequest(reportPeerRequest, (_, options) => context.own(options));
  }

  readonly overview = async (options: NodeStatusReportOptions): Promise<ClusterOverview> => {
    const { clock, node, own } = this.#context;
    const report = await own(options);
    const { nodes: members, split } = report.cluster;
    // A node knows no members before it has joined, and while its disk fails.
    const listed = [...(members.length > 0 ? members : node.peers), ...(split?.nodes ?? [])];
    const urls = new Map(listed.map(({ name, url }) => [name, url]));
    urls.delete(node.name);
    const others = await Promise.all([...urls].map(([name, url]) => this.#peerEntry(name, url, options)));
    const self = { name: node.name, url: node.url ?? null, region: node.region ?? null, answers: true, ...report };
    return {
      node: node.name,
      at: new Date(clock.now()).toISOString(),
      nodes: [self, ...others].toSorted((left, right) => (left.name < right.name ? -1 : 1)),
    };
  };

  async #peerEntry(name: string, url: string | null, options: NodeStatusReportOptions): Promise<ClusterOverviewNode> {
    const { clock, node, region, transport } = this.#context;
    const pending = trySendPeerRequest(transport, name, reportPeerRequest, options).then((report) => {
      const outcome = { report, limit: options.limit, endedAt: clock.monotonic() };
      this.#last.set(name, outcome);
      return outcome;
    });
    const outcome = (await awaitWithTimeout(clock, waitMs, pending)) ?? this.#recent(name, options);
    const report = outcome?.report;
    const known = { name, url, region: report?.cluster.region_name ?? region?.regionOf(name) ?? null };
    if (report !== undefined) return { ...known, answers: true, ...report };
    const silentMs = Math.round(region?.silentMs(name) ?? 0);
    return {
      ...known,
      answers: false,
      last_heard_ms: silentMs,
      late: outcome === undefined && silentMs === 0,
      refusal: node.peerRefusals?.().find(({ peer }) => peer === name)?.reason,
    };
  }

  /** A report with more ack policies will do, so `tercet status` does not take the last one away from a console. */
  #recent(name: string, { limit = Infinity }: NodeStatusReportOptions): ReportOutcome | undefined {
    const last = this.#last.get(name);
    if (last === undefined || (last.limit ?? Infinity) < limit) return undefined;
    return this.#context.clock.monotonic() - last.endedAt < reportAgeMsMax ? last : undefined;
  }
}
