/** One node: its role, how far it is, its disk, and the changes that apply to it. */

import { healthyReplicationLagMsMax, isDiskSpaceLow } from '../../src/core/overview/health-findings.ts';
import { nodeNamesOf, type ObservedClusterState } from '../../src/core/overview/observed-cluster-state.ts';
import type { ClusterOverviewNode } from '../../src/core/overview/overview.ts';
import type { ReplicationLinkJson } from '../../src/core/overview/status-responses.ts';
import { hasStatus } from '../api/requests.ts';
import { epochClass, roleName, roleSymbol } from '../diagram/epochs.ts';
import { shownBytes, shownCount } from '../parts/figures.ts';
import { shownSpan } from '../parts/spans.ts';
import { Activity } from './activity.tsx';
import { ChangeButton, changesFor, type RequestedClusterChange } from './changes.tsx';
import { failure } from './watch.ts';
import { words } from './words.ts';

interface NodeProps {
  readonly node: ClusterOverviewNode;
  readonly now: ObservedClusterState;
}

type Row = readonly [label: string, value: string, isAlarming?: boolean];

export function NodeCard({
  node,
  now,
  onRequest,
}: NodeProps & { readonly onRequest: (requested: RequestedClusterChange) => void }) {
  const { cluster, name, url } = node;
  const state = stateOf({ node, now });
  const role = (cluster?.kind === 'voter' ? cluster.role : cluster?.kind) ?? '';
  const term = state === undefined ? cluster?.term : undefined;
  const leadsRegion = !state && now.regions.some(({ leader }) => leader === name);
  return (
    <article class={`cluster-node is-${state ?? role} ${epochClass(term)}`} aria-label={name}>
      <header>
        <span class="cluster-symbol" aria-hidden="true">
          {roleSymbol(state === 'silent' ? 'off' : (state ?? role)) || '?'}
        </span>
        <div>
          <h3>{name}</h3>
          <p>
            {state ? words().states[state] : roleName(role)}
            {leadsRegion && ` · ${words().leadsRegion}`}
            {!state && cluster?.filling && ` · ${words().bootstrapping}`}
            {!state && Object.keys(node.health?.not_ready ?? {}).length > 0 && ` · ${words().notReady}`}
          </p>
        </div>
        {term !== undefined && <span class="badge">{words().epoch(term)}</span>}
      </header>
      {!failure.value && <Figures node={node} now={now} />}
      <footer>
        <small>
          {url && <a href={`${url}/_console/`}>{new URL(url).host}</a>} {cluster?.version && `· ${cluster.version}`}
        </small>
        {!failure.value &&
          changesFor(node, now).map((change) => (
            <ChangeButton key={change} requested={{ change, node: name }} onRequest={onRequest} />
          ))}
      </footer>
    </article>
  );
}

/** Undefined: the node works in its role. */
function stateOf({ node: { cluster, late, name }, now: { answering, asked, view } }: NodeProps) {
  if (failure.value) return name === asked.name && hasStatus(failure.value, 0) ? 'silent' : 'unknown';
  if (view.left_behind?.includes(name)) return 'behind';
  if (cluster === undefined) return late ? 'late' : 'silent';
  if (!nodeNamesOf(answering).includes(name)) return 'stranger';
  if (cluster.kind === null) return cluster.removed ? 'removed' : 'idle';
  return cluster.role === 'leader' && cluster.term < view.term ? 'deposed' : undefined;
}

function Figures(props: NodeProps) {
  const diskSpace = props.node.health?.room;
  return (
    <div>
      <dl>
        {props.node.health && <Activity node={props.node.name} />}
        {rowsOf(props).map(([label, value, isAlarming]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd class={isAlarming ? 'error' : ''}>{value}</dd>
          </div>
        ))}
      </dl>
      {diskSpace && (
        <progress
          aria-label={words().diskUsed}
          max={diskSpace.size_bytes}
          value={diskSpace.size_bytes - diskSpace.free_bytes}
        />
      )}
    </div>
  );
}

function rowsOf({ node: { cluster, health, last_heard_ms: silentMs, name }, now }: NodeProps): readonly Row[] {
  const text = words();
  const { lag_entries: entries, lag_ms: lagMs } = now.view.nodes.findLast((each) => each.name === name) ?? {};
  const lag = entries ? `${text.entries(shownCount(entries))} · ${shownSpan(lagMs ?? 0)}` : text.noLag;
  const rows: Row[] = [];
  if (cluster) rows.push([text.applied, shownCount(cluster.applied)]);
  else if (silentMs) rows.push([text.silentFor, shownSpan(silentMs), true]);
  // A new leader counts its whole log as missing on a member that has not answered it.
  const isKnown = typeof entries === 'number' && (cluster !== undefined || entries < now.view.commit);
  rows.push([text.lag, isKnown ? lag : '–', (lagMs ?? 0) > healthyReplicationLagMsMax]);
  rows.push(...(cluster?.links ?? []).map(linkRow));
  if (health) rows.push([text.hints, shownCount(health.hints)]);
  if (cluster?.disk) rows.push([text.disk, text.noWrites, true]);
  else if (health?.room)
    rows.push([text.disk, text.free(shownBytes(health.room.free_bytes)), isDiskSpaceLow(health.room)]);
  return rows;
}

function linkRow({ changes_pending: pending, error, from, lag_ms: lagMs = 0 }: ReplicationLinkJson): Row {
  const text = words();
  if (pending === null || error) return [text.from(from), error ? text.states.silent : '–', Boolean(error)];
  return [
    text.from(from),
    pending === 0 ? text.current : text.waiting(shownCount(pending)),
    lagMs > healthyReplicationLagMsMax,
  ];
}
