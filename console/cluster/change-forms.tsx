/** The dialogs that change the leader and the members. Each says what would happen before it does anything. */

import { useState } from 'preact/hooks';
import { nodeNamesOf, type ObservedClusterState } from '../../src/core/overview/observed-cluster-state.ts';
import type { RemovalPlanResponse } from '../../src/core/overview/status-responses.ts';
import { majoritySizeOf } from '../../src/core/replication/quorum.ts';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { type Answer, useAnswer } from '../parts/answers.ts';
import { Field } from '../parts/field.tsx';
import { FormDialog } from '../parts/form-dialog.tsx';
import { Problem } from '../parts/problem.tsx';
import { words } from './change-words.ts';

interface FormProps {
  readonly node: string;
  readonly now: ObservedClusterState;
  readonly frame: { readonly title: string; readonly verb: string; readonly onClose: () => void };
  readonly tell: (outcome: string, warning?: string) => void;
}

interface Told {
  readonly ok?: boolean;
  readonly refused?: string;
  readonly warning?: string;
}

type Promotion = Told & Partial<Record<string, unknown>>;
type Fields = (name: string) => string;

export function Leading({ frame, node, tell, force = false }: FormProps & { readonly force?: boolean }) {
  const promote = (isRead: boolean) =>
    ask<Promotion>('_cluster/promote', { method: 'POST', body: { node, force, dry_run: isRead }, isRead });
  const plan = useAnswer(() => promote(true), [node, force]);
  const submit = async (field: Fields) => {
    confirm(plan, !force || field('name').trim() === node);
    if (!(await promote(false)).ok) throw new Error(words().notElected);
    tell(words().leads(node));
  };
  const rows = Object.entries(words().plan)
    .map(([key, label]) => [label, [plan.value?.[key] ?? []].flat().join(', ')] as const)
    .filter(([, value]) => value !== '');
  return (
    <FormDialog {...frame} isDangerous={force} onSubmit={submit}>
      {force && <p class="note bad">{words().forcing}</p>}
      <DryRun plan={plan} />
      <dl class="fields" aria-live="polite">
        {rows.map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value === 'nothing' ? words().nothing : value}</dd>
          </div>
        ))}
      </dl>
      {force && <Field label={words().repeat} name="name" required />}
    </FormDialog>
  );
}

export function Forcing(props: FormProps) {
  return <Leading {...props} force />;
}

export function Removing({ frame, node, tell }: FormProps) {
  const [force, setForce] = useState(false);
  const path = pathOf('_cluster', 'nodes', node);
  const plan = useAnswer(() => ask<RemovalPlanResponse>(`${path}/removal`, { query: { force } }), [path, force]);
  const submit = async (field: Fields) => {
    confirm(plan, field('name').trim() === node);
    tell(words().removed(node), (await ask<Told>(path, { method: 'DELETE', query: { force } })).warning);
  };
  const { hands_over: handsOver, quorum_after: after, refused } = plan.value ?? {};
  return (
    <FormDialog {...frame} isDangerous onSubmit={submit}>
      <DryRun plan={plan} />
      <p aria-live="polite">
        {handsOver && words().handsOver} {after && quorumText(after.voters, after.in_touch)}
      </p>
      {(force || refused) && (
        <label class="check">
          <input type="checkbox" checked={force} onChange={() => setForce(!force)} /> {words().skipChecks}
        </label>
      )}
      <Field label={words().repeat} name="name" required />
    </FormDialog>
  );
}

export function Adding({ frame, now, tell }: FormProps) {
  const [isWitness, setWitness] = useState(false);
  const partner = isWitness ? partnerIn(now, '') : undefined;
  const submit = async (field: Fields) => {
    const body = {
      name: field('name').trim(),
      url: field('url').trim(),
      kind: isWitness ? 'witness' : 'learner',
    };
    const { warning } = await ask<Told>('_cluster/nodes', { method: 'POST', body, query: { with: partner } });
    tell(words().added(body.name), warning);
  };
  return (
    <FormDialog {...frame} onSubmit={submit}>
      <p>{words().startFirst}</p>
      <code class="note">
        tercet serve --node NAME --listen HOST:PORT --join {now.asked.url ?? 'URL'}
        {now.asked.region && !isWitness && ` --region ${now.asked.region}`}
      </code>
      <Field label={words().name} name="name" required />
      <Field label={words().url} name="url" placeholder="http://10.0.0.4:5984" required />
      <label class="check">
        <input type="checkbox" checked={isWitness} onChange={() => setWitness(!isWitness)} /> {words().witness}
      </label>
      <p aria-live="polite">{isWitness ? newVoteText(now, partner) : words().learner}</p>
    </FormDialog>
  );
}

export function Voting({ frame, node, now, tell }: FormProps) {
  const partner = partnerIn(now, node);
  const submit = async () => {
    const path = pathOf('_cluster', 'nodes', node, 'promote');
    tell(words().votes(node), (await ask<Told>(path, { method: 'POST', query: { with: partner } })).warning);
  };
  return (
    <FormDialog {...frame} onSubmit={submit}>
      <p>{newVoteText(now, partner)}</p>
    </FormDialog>
  );
}

function DryRun({ plan }: { readonly plan: Answer<Told> }) {
  if (plan.isLoading) return <p aria-busy="true">{words().checking}</p>;
  const { refused, warning } = plan.value ?? {};
  return (
    <>
      <Problem of={refused ? { ...plan, error: new Error(refused) } : plan} />
      {warning && <p class="note warn">{warning}</p>}
    </>
  );
}

/** A refusal of the dry run does not stop the request: its cause may have passed, and the leader checks again. */
function confirm(plan: Answer<Told>, isNamed: boolean): void {
  if (plan.isLoading) throw new Error(words().unchecked);
  if (!isNamed) throw new Error(words().otherName);
}

/** A single voter gives two nodes their votes in one change. */
function partnerIn({ answering, group }: ObservedClusterState, node: string): string | undefined {
  const learners = nodeNamesOf(answering.filter(({ cluster }) => cluster.kind === 'learner'));
  return group.electors.length === 1 ? learners.find((name) => name !== node) : undefined;
}

function newVoteText({ group: { electors, missing } }: ObservedClusterState, partner: string | undefined): string {
  if (missing.length > 0) return words().givesWay(missing.join(', '));
  const voters = electors.length + (partner ? 2 : 1);
  return `${partner ? words().together(partner) : ''} ${quorumText(voters, voters)}`;
}

function quorumText(voters: number, inTouch: number): string {
  const needed = majoritySizeOf(Math.max(1, voters));
  return `${words().quorum(voters, needed)} ${inTouch === needed ? words().noSpare : ''}`;
}
