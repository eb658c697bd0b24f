/**
 * `tercet attachments sweep`: finds the contents in the bucket that no member and no point names, and has a node take the steps of
 * objects/bucket-sweep.ts. It changes nothing before every member and every backup has answered.
 *
 * The bucket is listed first. So a content whose upload begins during the sweep is not mistaken for an unnamed one.
 */

import type { BucketClusterState } from '../../../replication/services/bucket-maintenance.ts';
import {
  addSweepCandidate,
  planSweepStep,
  type SweepCandidate,
  type SweepStep,
} from '../../../storage/objects/bucket-sweep.ts';
import { formatCountWithNoun } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { type BucketAdminClient, damagedRecordBlocker } from './bucket-admin-client.ts';

/** The audit log names this many contents in a line. */
const stepsPerRequest = 100;

interface BucketSweepOptions {
  readonly keepMs: number;
  readonly progress: CliProgressReporter;
  /** The names that the points of all backups refer to. @throws when some of them cannot be known */
  readonly namesOfBackups: (state: BucketClusterState) => AsyncIterable<string>;
}

export interface BucketSweepPlan {
  readonly location: string;
  readonly named: SweepSum;
  readonly waiting: SweepSum;
  readonly due: SweepSum;
  /** The first time at which a sweep can delete one of the waiting contents. */
  readonly nextDueAtMs: number;
  /** `isKept`: the bucket's versioning keeps the deleted contents. */
  carryOut(): Promise<{ readonly deleted: SweepSum; readonly isKept: boolean }>;
}

export interface SweepSum {
  contents: number;
  bytes: number;
}

export async function planBucketSweep(
  client: BucketAdminClient,
  { keepMs, namesOfBackups, progress }: BucketSweepOptions,
): Promise<BucketSweepPlan> {
  const state = await client.state();
  await client.sweep([]);
  const candidates = new Map<string, SweepCandidate>();
  for await (const objects of client.objects()) {
    for (const object of objects) addSweepCandidate(candidates, object);
    progress.show(`Listing ${state.location}: ${formatCountWithNoun(candidates.size, 'file')}`);
  }
  for (const names of [namesOfMembers(client, state, progress), namesOfBackups(state)]) {
    for await (const name of names) {
      const candidate = candidates.get(name);
      if (candidate !== undefined) candidate.isNamed = true;
    }
  }
  const [named, waiting, due] = [newSum(), newSum(), newSum()];
  const steps: SweepStep[] = [];
  let sinceMs = state.now_ms;
  for (const [name, candidate] of candidates) {
    const { notes } = candidate;
    const kind = planSweepStep(candidate, { beganAtMs: state.now_ms, keepMs });
    addTo({ keep: named, revive: named, note: waiting, wait: waiting, delete: due }[kind], candidate);
    if (kind === 'wait') sinceMs = Math.min(sinceMs, Math.max(...notes));
    else if (kind !== 'keep') steps.push({ kind, name, notes });
  }
  // If the sweep is interrupted, a forgotten revival would shorten a content's time, and a forgotten note only prolongs it.
  steps.sort((one, other) => Number(other.kind === 'revive') - Number(one.kind === 'revive'));
  const carryOut = async () => {
    const deleted = newSum();
    let isKept = false;
    for (let at = 0; at < steps.length; at += stepsPerRequest) {
      const answer = await client.sweep(steps.slice(at, at + stepsPerRequest));
      for (const name of answer.deleted) addTo(deleted, candidates.get(name)!);
      isKept ||= answer.deleted.length > 0 && answer.keeps_versions === true;
      progress.show(`Sweeping: ${Math.floor((100 * at) / steps.length)} %`);
    }
    return { deleted, isKept };
  };
  return { location: state.location, named, waiting, due, nextDueAtMs: sinceMs + keepMs, carryOut };
}

async function* namesOfMembers(client: BucketAdminClient, state: BucketClusterState, progress: CliProgressReporter) {
  const members = state.members.map(({ name }) => name);
  const watches = await Promise.all(members.map((member) => client.watch(member, { leavesBucket: false })));
  for (const member of members) {
    let records = 0;
    for await (const { damaged, rows } of client.records(member, 'bucket')) {
      if (damaged[0] !== undefined) throw damagedRecordBlocker(member, damaged[0]);
      for (const { name } of rows) yield name!;
      records += rows.length;
      progress.show(`Asking ${member}: ${formatCountWithNoun(records, 'record')}`);
    }
  }
  for (const endWatch of watches) yield* await endWatch();
  await client.requireSameMembers(state);
}

function newSum(): SweepSum {
  return { contents: 0, bytes: 0 };
}

function addTo(sum: SweepSum, { bytes }: SweepCandidate): void {
  if (bytes > 0) sum.contents += 1;
  sum.bytes += bytes;
}
