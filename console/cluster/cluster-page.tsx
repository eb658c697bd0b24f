/** The first page: figures, the nodes by region, the epochs, and the events. */

import { useState } from 'preact/hooks';
import { language } from '../../examples/shared/language.ts';
import { acknowledgingDisksOf } from '../../src/core/overview/acknowledging-disks.ts';
import type { HealthAdvice } from '../../src/core/overview/health-summary.ts';
import {
  lastBackupPointsOf,
  lastReplicaCheckOf,
  nodeDatabaseCount,
  type ObservedClusterState,
} from '../../src/core/overview/observed-cluster-state.ts';
import type { ClusterOverviewNode } from '../../src/core/overview/overview.ts';
import { majoritySizeOf } from '../../src/core/replication/quorum.ts';
import { formatAge } from '../../src/server/overview/short-time.ts';
import { shownCount } from '../parts/figures.ts';
import { linkTo } from '../shell/place.ts';
import { ChangeButton, ChangeDialog, type RequestedClusterChange } from './changes.tsx';
import { EpochLines } from './epoch-lines.tsx';
import { EventList } from './event-list.tsx';
import { healthSummary, WithCommands } from './headline.tsx';
import { NodeCard } from './node-card.tsx';
import { clusterNow, exactTime } from './times.ts';
import { failure, overview, situation } from './watch.ts';
import { words } from './words.ts';
import './cluster.css';

export function ClusterPage() {
  // The dialog belongs to the page, because a change takes away the button that began it.
  const [requested, setRequested] = useState<RequestedClusterChange | undefined>(undefined);
  const [outcome, setOutcome] = useState('');
  const now = situation.value;
  if (now === undefined) return <h1>{words().cluster}</h1>;
  return (
    <>
      <div class="heading">
        <h1>{words().cluster}</h1>
        <small class="cluster-seen">{words().seenFrom(now.asked.name, exactTime(clusterNow()))}</small>
        {!failure.value && now.group.leader && (
          <ChangeButton requested={{ change: 'add', node: '' }} onRequest={setRequested} />
        )}
      </div>
      <p class={outcome ? 'note' : 'unseen'} role="status">
        {outcome}
      </p>
      <Notes look="note warn" of={healthSummary.value?.others} />
      <Notes look="note" of={healthSummary.value?.notices} />
      {!failure.value && <Figures now={now} />}
      <div class="cluster-regions">
        {[...nodesByRegion(now)].map(([region, nodes]) => (
          <section key={region} style={{ '--nodes': nodes.length }}>
            <h2>{region === null ? words().nodes : words().region(region)}</h2>
            <div>
              {nodes.map((node) => (
                <NodeCard key={node.name} node={node} now={now} onRequest={setRequested} />
              ))}
            </div>
          </section>
        ))}
      </div>
      <div class="cluster-history">
        <EpochLines now={now} />
        <EventList />
      </div>
      {requested && (
        <ChangeDialog {...requested} now={now} onDone={setOutcome} onClose={() => setRequested(undefined)} />
      )}
    </>
  );
}

function Notes({ look, of = [] }: { readonly look: string; readonly of: readonly HealthAdvice[] | undefined }) {
  return (
    <>
      {of.map(({ action, cause, what }) => (
        <p key={cause} class={look}>
          <span>
            <strong>{what}</strong> <WithCommands text={action} />
          </span>
        </p>
      ))}
    </>
  );
}

function Figures({ now }: { readonly now: ObservedClusterState }) {
  const { answering, catalog, group, view } = now;
  const voters = group.electors.length;
  const conflicts = Math.max(...answering.map(({ health }) => health?.open_conflicts ?? 0));
  const disks = [...new Set(acknowledgingDisksOf(now).map((row) => row.disks))];
  const check = lastReplicaCheckOf(now);
  const figures = {
    voters: (
      <span class={group.missing.length === 0 ? '' : group.spare < 0 ? 'bad' : 'warn'}>
        {voters - group.missing.length} / {voters} <small>{words().needed(majoritySizeOf(Math.max(1, voters)))}</small>
      </span>
    ),
    disks: disks.length > 1 ? `${disks[0]}–${disks.at(-1)}` : shownCount(disks[0]),
    committed: shownCount(view.commit),
    databases: <a href={linkTo('databases')}>{shownCount(catalog && nodeDatabaseCount(catalog))}</a>,
    conflicts: <a href={linkTo('conflicts')}>{shownCount(conflicts)}</a>,
  };
  return (
    <dl class="cluster-figures">
      {Object.entries(figures).map(([name, figure]) => (
        <div key={name}>
          <dt>{words()[name as keyof typeof figures]}</dt>
          <dd>{figure}</dd>
        </div>
      ))}
      {check && (
        <div>
          <dt>{words().foundEqual}</dt>
          <dd class={check.differing.databases > 0 ? 'warn' : ''}>
            {check.equal_age_ms === undefined ? words().notYet : formatAge(check.equal_age_ms, language.value)}
          </dd>
        </div>
      )}
      {lastBackupPointsOf(now).map(({ age_ms: ageMs, complete, overdue, target, verified }) => (
        <div key={target} title={target}>
          <dt>{words().lastPoint}</dt>
          <dd>
            <span class={complete && !overdue && !verified?.damaged ? '' : 'warn'}>
              {formatAge(ageMs, language.value)} {!complete && <small>{words().mayLack}</small>}{' '}
              {verified && (
                <small>{words().verified(verified.damaged, formatAge(verified.age_ms, language.value))}</small>
              )}
            </span>
          </dd>
        </div>
      ))}
    </dl>
  );
}

function nodesByRegion({ view }: ObservedClusterState): ReadonlyMap<string | null, readonly ClusterOverviewNode[]> {
  const listed = overview.value?.nodes ?? [];
  const behind = (view.left_behind ?? [])
    .filter((name) => listed.every((node) => node.name !== name))
    .map((name) => ({ name, url: null, region: null, answers: false }));
  const regions = new Map<string | null, readonly ClusterOverviewNode[]>();
  for (const node of [...listed, ...behind]) regions.set(node.region, [...(regions.get(node.region) ?? []), node]);
  return regions;
}
