/** The changes that an operator makes to a cluster, and their buttons. */

import { nodeNamesOf, type ObservedClusterState } from '../../src/core/overview/observed-cluster-state.ts';
import type { ClusterOverviewNode } from '../../src/core/overview/overview.ts';
import { Adding, Forcing, Leading, Removing, Voting } from './change-forms.tsx';
import { words } from './change-words.ts';
import { clusterNow, exactTime } from './times.ts';

const forms = { add: Adding, lead: Leading, force: Forcing, vote: Voting, remove: Removing };

export interface RequestedClusterChange {
  readonly change: keyof typeof forms;
  readonly node: string;
}

export function changesFor(
  { cluster, name }: ClusterOverviewNode,
  { answering, group, view }: ObservedClusterState,
): readonly RequestedClusterChange['change'][] {
  const kind = nodeNamesOf(answering).includes(name) && !cluster?.disk ? cluster?.kind : undefined;
  if (group.spare < 0) return kind === 'voter' || kind === 'learner' ? ['force'] : [];
  const known = [...nodeNamesOf(view.nodes), ...(view.left_behind ?? [])];
  const changes: RequestedClusterChange['change'][] = [];
  if (kind === 'voter' && group.leader !== name) changes.push('lead');
  if (kind === 'learner' && group.leader) changes.push('vote');
  if (known.length > 1 && known.includes(name) && group.leader) changes.push('remove');
  return changes;
}

export function ChangeButton({
  requested,
  onRequest,
}: {
  readonly requested: RequestedClusterChange;
  readonly onRequest: (requested: RequestedClusterChange) => void;
}) {
  return (
    <button type="button" aria-label={titleOf(requested)} onClick={() => onRequest(requested)}>
      {words().verbs[requested.change]}
    </button>
  );
}

interface ChangeDialogProps extends RequestedClusterChange {
  readonly now: ObservedClusterState;
  readonly onDone: (outcome: string) => void;
  readonly onClose: () => void;
}

export function ChangeDialog({ change, node, now, onClose, onDone }: ChangeDialogProps) {
  const Form = forms[change];
  const frame = { title: titleOf({ change, node }), verb: words().verbs[change], onClose };
  const tell = (outcome: string, warning = '') => onDone(`${exactTime(clusterNow())} · ${outcome} ${warning}`);
  return <Form node={node} now={now} frame={frame} tell={tell} />;
}

function titleOf({ change, node }: RequestedClusterChange): string {
  return node === '' ? words().verbs[change] : `${words().verbs[change]}: ${node}`;
}
