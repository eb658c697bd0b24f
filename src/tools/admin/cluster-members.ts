/**
 * Lists, adds, promotes and removes the members of a running cluster over its HTTP API, for the command `tercet node`
 * and for backups. A change may take long: its request is repeated until it is done, and the progress shows what it
 * waits for.
 */

import type { ClusterOverview } from '../../core/overview/overview.ts';
import type { RemovalPlanResponse } from '../../core/overview/status-responses.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import { ignoreNotFound } from './database-requests.ts';
import { NodeAdminRequestError, type RunningNodeClient, retryNodeRequestWhile } from './running-node-client.ts';

/**
 * Long enough for the steps of a change: the leader contacts a new node first, a majority writes the change to disk,
 * and a node that leaves hands over its data before.
 */
const changeTimeoutMs = 60_000;
const listTimeoutMs = 5_000;
/** Leaders refuse a change for a moment while the leader changes or another change is under way. */
const refusalsMax = 20;
const noLeaderRetryMsMax = 5_000;
/** Enough for an election, after which the last change of the members is committed or taken back. */
const confirmationMsMax = 10_000;

/** The response to `GET /_cluster/nodes`. */
export interface ClusterMembersResponse {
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

export interface AddedMemberResponse {
  readonly name: string;
  readonly kind: string;
  readonly url: string | null;
  readonly warning?: string;
}

export interface RemovedMemberResponse {
  readonly warning?: string;
}

export type JointMembershipChangeOptions = Readonly<Partial<Record<'replaces' | 'with', string>>>;

export function fetchClusterMembers(
  node: RunningNodeClient,
  timeoutMs = listTimeoutMs,
): Promise<ClusterMembersResponse> {
  return node.json('GET', '/_cluster/nodes', { timeoutMs });
}

/** Only the leader knows how far the members are, so it is asked too. If it does not answer, the list of `node` counts. */
export async function fetchClusterMembersWithLag(node: RunningNodeClient): Promise<ClusterMembersResponse> {
  const members = await fetchClusterMembers(node);
  const url = members.nodes.find(({ name }) => name === members.leader)?.url ?? node.url;
  if (url === node.url) return members;
  return fetchClusterMembers(node.at(url)).catch((error) => {
    if (error instanceof NodeAdminRequestError) return members;
    throw error;
  });
}

function queryOf(jointChange: JointMembershipChangeOptions): string {
  const query = new URLSearchParams(jointChange);
  return query.size === 0 ? '' : `?${query}`;
}

export function requestAddClusterNode(
  node: RunningNodeClient,
  body: Readonly<Record<'name' | 'url' | 'kind', string>>,
  jointChange: JointMembershipChangeOptions = {},
): Promise<AddedMemberResponse> {
  return node.json('POST', `/_cluster/nodes${queryOf(jointChange)}`, { timeoutMs: changeTimeoutMs, body });
}

export function requestLearnerPromotion(
  node: RunningNodeClient,
  name: string,
  jointChange: JointMembershipChangeOptions,
): Promise<AddedMemberResponse> {
  const path = `/_cluster/nodes/${encodeURIComponent(name)}/promote${queryOf(jointChange)}`;
  return node.json('POST', path, { timeoutMs: changeTimeoutMs });
}

export interface NodeRemovalOptions {
  readonly name: string;
  /** Whether the removal waits until other nodes have all data of this one. */
  readonly waits: boolean;
  /** Whether the removal goes on although data that only this node has is lost. */
  readonly isForced: boolean;
}

export async function requestNodeRemoval(
  node: RunningNodeClient,
  { isForced, name, waits }: NodeRemovalOptions,
  progress: CliProgressReporter,
): Promise<RemovedMemberResponse> {
  const path = `/_cluster/nodes/${encodeURIComponent(name)}${isForced ? '?force=true' : ''}`;
  // A leader that is removed hands over first. The node that forwarded the request to it may then not learn the
  // outcome, and answers `write_outcome_unknown`. A 404 after such an answer means that the removal is done.
  let mayBeDone = false;
  const remove = async (): Promise<RemovedMemberResponse> => {
    try {
      return await node.json<RemovedMemberResponse>('DELETE', path, { timeoutMs: changeTimeoutMs });
    } catch (error) {
      if (!(error instanceof NodeAdminRequestError)) throw error;
      if (mayBeDone && error.isFromNodeWith(404)) return {};
      mayBeDone ||= error.answer?.error === 'write_outcome_unknown';
      throw error;
    }
  };
  const isTransient = createRetryPredicate();
  return retryChange(remove, progress, (response) =>
    response.error === 'still_filling' ? waits : isTransient(response),
  );
}

/** Does the steps of docs/operating/members.md one after the other. After an interruption, the same call continues. */
export async function replaceClusterNode(
  node: RunningNodeClient,
  { by, name, url }: Readonly<Record<'name' | 'by' | 'url', string>>,
  progress: CliProgressReporter,
): Promise<RemovedMemberResponse> {
  const kind = await confirmedKindOf(node, by);
  if (kind === undefined) await addSuccessor(node, { name: by, url });
  progress.print(`${by} belongs to the cluster`);
  const promoted = kind === 'voter' ? undefined : await promoteSuccessor(node, { by, name }, progress);
  progress.print(`${by} is a voter`);
  if (promoted?.warning !== undefined) progress.print(promoted.warning);
  await requireBucketAtSuccessor(node, { by, name });
  return requestNodeRemoval(node, { name, waits: true, isForced: false }, progress);
}

/** The leader refuses a node that an earlier run has added, and that a lagging follower does not list yet. */
async function addSuccessor(node: RunningNodeClient, { name, url }: Readonly<Record<'name' | 'url', string>>) {
  await requestAddClusterNode(node, { name, url, kind: 'learner' }).catch((error: unknown) => {
    if (!(error instanceof NodeAdminRequestError) || error.answer?.subcode !== 'already_member') throw error;
  });
}

/** A node learns of its cluster's bucket from the log, so it can tell only once it has caught up. */
async function requireBucketAtSuccessor(
  node: RunningNodeClient,
  { by, name }: Readonly<Record<'name' | 'by', string>>,
) {
  // A release without the overview has no bucket either.
  const overview = await ignoreNotFound(
    node.json<ClusterOverview>('GET', '/_cluster/overview', { timeoutMs: changeTimeoutMs }),
  );
  const bucket = overview?.nodes.find((each) => each.name === by)?.health?.bucket;
  if (bucket?.state !== 'unconfigured') return;
  throw new NodeAdminRequestError(
    `${by} cannot read large attachments, so ${name} stays a member. ${bucket.problem} Then run this command again.`,
  );
}

/** The leader answers 409 if an attempt with an unknown outcome has succeeded. A follower may list a learner for another moment. */
function promoteSuccessor(
  node: RunningNodeClient,
  { by, name }: Readonly<Record<'name' | 'by', string>>,
  progress: CliProgressReporter,
) {
  const promote = () =>
    requestLearnerPromotion(node, by, { replaces: name }).catch(async (error: unknown) => {
      const isConflict = error instanceof NodeAdminRequestError && error.answer?.status === 409;
      if (!isConflict || (await confirmedKindOf(node, by)) !== 'voter') throw error;
    });
  const isTransient = createRetryPredicate();
  return retryChange(promote, progress, (response) =>
    isTransient(response.status === 409 ? { ...response, status: 503 } : response),
  );
}

/** The next leader may take an unconfirmed promotion back. A replacement that relied on it would leave one voter too few. */
function confirmedKindOf(node: RunningNodeClient, name: string): Promise<string | undefined> {
  const deadline = performance.now() + confirmationMsMax;
  const unconfirmedError = new NodeAdminRequestError(
    'The last change of the members is not confirmed: run the command again, or ask another node.',
  );
  const read = async () => {
    const { nodes, unconfirmed } = await fetchClusterMembers(node, changeTimeoutMs);
    const kind = nodes.find((each) => each.name === name)?.kind;
    if (kind !== undefined && unconfirmed) throw unconfirmedError;
    return kind;
  };
  return retryNodeRequestWhile(read, (error) => error === unconfirmedError && performance.now() < deadline);
}

type ErrorResponse = NonNullable<NodeAdminRequestError['answer']>;

/**
 * Decides which refusals are repeated: that of a learner that still lags, for as long as it catches up, and other passing ones
 * (503) fewer than `refusalsMax` times. A node waits for an election before it says that nobody leads, so that refusal is repeated
 * only for `noLeaderRetryMsMax`.
 */
function createRetryPredicate(): (response: ErrorResponse) => boolean {
  let refusals = 0;
  let noLeaderSince: number | undefined;
  return ({ error, status, subcode }) => {
    noLeaderSince = error === 'no_leader' ? (noLeaderSince ?? performance.now()) : undefined;
    if (noLeaderSince !== undefined && performance.now() - noLeaderSince >= noLeaderRetryMsMax) return false;
    if (subcode === 'learner_lags') return true;
    refusals += 1;
    return status === 503 && refusals < refusalsMax;
  };
}

/** Repeats a change while `shouldRetry` accepts the node's refusal, and shows the reason meanwhile. */
function retryChange<Result>(
  change: () => Promise<Result>,
  progress: CliProgressReporter,
  shouldRetry: (response: ErrorResponse) => boolean,
): Promise<Result> {
  return retryNodeRequestWhile(change, ({ answer }) => {
    if (answer === undefined || !shouldRetry(answer)) return false;
    progress.show(answer.reason.replace(/ Nothing was changed; ask again\.|: try again when it has caught up\./, ''));
    return true;
  }).finally(() => progress.clear());
}

/** Asks what a removal would do. @throws NodeAdminRequestError with the reason why it would be refused */
export async function fetchNodeRemovalPlan(node: RunningNodeClient, { isForced, name }: NodeRemovalOptions) {
  const path = `/_cluster/nodes/${encodeURIComponent(name)}/removal?force=${isForced}`;
  const plan = await node.json<RemovalPlanResponse>('GET', path, { timeoutMs: changeTimeoutMs });
  if (plan.refused === undefined) return plan;
  throw new NodeAdminRequestError(`${name} cannot be removed now. ${plan.refused}`);
}
