/**
 * Reads and changes the members of a running cluster, for `tercet node`. A change may take its time: its request is repeated
 * until it is done, and the progress shows what it waits for.
 */

import type { ShownRemoval } from '../overview/core/status-answers.ts';
import type { Progress } from '../reporting/progress.ts';
import { type RunningNode, RunningNodeError, retryWhile } from './running-node.ts';

/**
 * Long enough for the steps of a change: the leader contacts a new node first, a majority writes the change to disk,
 * and a node that leaves hands over its data before.
 */
const changeMsMax = 60_000;
const listMsMax = 5_000;
/** Leaders refuse a change for a moment while the leader changes or another change is under way. */
const refusalsMax = 20;
const leaderMsMax = 5_000;
/** Enough for an election, after which the last change of the members is committed or taken back. */
const confirmationMsMax = 10_000;

/** The response to `GET /_cluster/nodes`. */
export interface ShownNodes {
  readonly leader: string | null;
  readonly unconfirmed?: true;
  readonly nodes: readonly {
    readonly name: string;
    readonly kind: string;
    readonly role: string;
    readonly lag_entries: number | null;
    readonly url: string | null;
  }[];
}

export interface Admission {
  readonly name: string;
  readonly kind: string;
  readonly url: string | null;
  readonly warning?: string;
}

export interface Removal {
  readonly warning?: string;
}

/** Other members that change when a node gets its vote, as parameters of the request. */
export type Beside = Readonly<Partial<Record<'replaces' | 'with', string>>>;

export function readMembers(node: RunningNode, timeoutMs = listMsMax): Promise<ShownNodes> {
  return node.json('GET', '/_cluster/nodes', { timeoutMs });
}

/** Only the leader knows how far the members are, so it is asked too. If it does not answer, the list of `node` counts. */
export async function readMembersWithLag(node: RunningNode): Promise<ShownNodes> {
  const shown = await readMembers(node);
  const url = shown.nodes.find(({ name }) => name === shown.leader)?.url ?? node.url;
  if (url === node.url) return shown;
  return readMembers(node.at(url)).catch((error) => {
    if (error instanceof RunningNodeError) return shown;
    throw error;
  });
}

function queryOf(beside: Beside): string {
  const query = new URLSearchParams(beside);
  return query.size === 0 ? '' : `?${query}`;
}

export function addNode(
  node: RunningNode,
  body: Readonly<Record<'name' | 'url' | 'kind', string>>,
  beside: Beside = {},
): Promise<Admission> {
  return node.json('POST', `/_cluster/nodes${queryOf(beside)}`, { timeoutMs: changeMsMax, body });
}

export function promoteNode(node: RunningNode, name: string, beside: Beside): Promise<Admission> {
  const path = `/_cluster/nodes/${encodeURIComponent(name)}/promote${queryOf(beside)}`;
  return node.json('POST', path, { timeoutMs: changeMsMax });
}

export interface RemovalWish {
  readonly name: string;
  /** Whether the removal waits until other nodes have all data of this one. */
  readonly waits: boolean;
  /** Whether the removal goes on although data that only this node has is lost. */
  readonly isForced: boolean;
}

export async function removeNode(
  node: RunningNode,
  { isForced, name, waits }: RemovalWish,
  progress: Progress,
): Promise<Removal> {
  const path = `/_cluster/nodes/${encodeURIComponent(name)}${isForced ? '?force=true' : ''}`;
  // A leader that is removed hands over first. The node that forwarded the request to it may then not learn the
  // outcome, and answers `write_outcome_unknown`. A 404 after such an answer means that the removal is done.
  let mayBeDone = false;
  const remove = async (): Promise<Removal> => {
    try {
      return await node.json<Removal>('DELETE', path, { timeoutMs: changeMsMax });
    } catch (error) {
      const answer = error instanceof RunningNodeError ? error.answer : undefined;
      if (mayBeDone && answer?.status === 404) return {};
      mayBeDone ||= answer?.error === 'write_outcome_unknown';
      throw error;
    }
  };
  const isForNow = passing();
  return retryChange(remove, progress, (answer) => (answer.error === 'still_filling' ? waits : isForNow(answer)));
}

/** Does the steps of docs/operating/members.md one after the other. After an interruption, the same call continues. */
export async function replaceNode(
  node: RunningNode,
  { by, name, url }: Readonly<Record<'name' | 'by' | 'url', string>>,
  progress: Progress,
): Promise<Removal> {
  const kind = await confirmedKindOf(node, by);
  if (kind === undefined) await addNode(node, { name: by, url, kind: 'learner' });
  progress.print(`${by} belongs to the cluster`);
  const promoted =
    kind === 'voter'
      ? undefined
      : await retryChange(() => promoteNode(node, by, { replaces: name }), progress, passing());
  progress.print(`${by} is a voter`);
  if (promoted?.warning !== undefined) progress.print(promoted.warning);
  return removeNode(node, { name, waits: true, isForced: false }, progress);
}

/** The next leader may take an unconfirmed promotion back. A replacement that relied on it would leave one voter too few. */
function confirmedKindOf(node: RunningNode, name: string): Promise<string | undefined> {
  const deadline = performance.now() + confirmationMsMax;
  const doubt = new RunningNodeError(
    'The last change of the members is not confirmed: run the command again, or ask another node.',
  );
  const read = async () => {
    const { nodes, unconfirmed } = await readMembers(node, changeMsMax);
    const kind = nodes.find((each) => each.name === name)?.kind;
    if (kind !== undefined && unconfirmed) throw doubt;
    return kind;
  };
  return retryWhile(read, (error) => error === doubt && performance.now() < deadline);
}

type Answer = NonNullable<RunningNodeError['answer']>;

/**
 * Decides which refusals are repeated: that of a learner that still lags, for as long as it catches up, and other passing ones
 * (503) fewer than `refusalsMax` times. A node waits for an election before it says that nobody leads, so that refusal is repeated
 * only for `leaderMsMax`.
 */
function passing(): (answer: Answer) => boolean {
  let refusals = 0;
  let unledSince: number | undefined;
  return ({ error, status, subcode }) => {
    unledSince = error === 'no_leader' ? (unledSince ?? performance.now()) : undefined;
    if (unledSince !== undefined && performance.now() - unledSince >= leaderMsMax) return false;
    if (subcode === 'learner_lags') return true;
    refusals += 1;
    return status === 503 && refusals < refusalsMax;
  };
}

/** Repeats a change while `mayPass` accepts the node's refusal, and shows the reason meanwhile. */
function retryChange<Result>(
  change: () => Promise<Result>,
  progress: Progress,
  mayPass: (answer: Answer) => boolean,
): Promise<Result> {
  return retryWhile(change, ({ answer }) => {
    if (answer === undefined || !mayPass(answer)) return false;
    progress.show(answer.reason.replace(' Nothing was changed; ask again.', ''));
    return true;
  }).finally(() => progress.clear());
}

/** Asks what a removal would do. @throws RunningNodeError with the reason why it would be refused */
export async function plannedRemoval(node: RunningNode, { isForced, name }: RemovalWish) {
  const path = `/_cluster/nodes/${encodeURIComponent(name)}/removal?force=${isForced}`;
  const plan = await node.json<ShownRemoval>('GET', path, { timeoutMs: changeMsMax });
  if (plan.refused === undefined) return plan;
  throw new RunningNodeError(`${name} cannot be removed now. ${plan.refused}`);
}
