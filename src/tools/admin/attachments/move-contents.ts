/**
 * `tercet attachments move`: has the members move their large contents into the bucket, or back to their disks. It keeps no state,
 * so it may be interrupted. It makes passes over all members until one pass finds nothing to move.
 *
 * On the way back, that last pass proves that no member needs the bucket. So each member first fetches the writes of the others,
 * and watches for records that arrive (bucket/maintenance/member-tasks.ts).
 */

import { setTimeout as pause } from 'node:timers/promises';
import { formatDiskSize } from '../../../core/errors/format-size.ts';
import type { ContentOutcome, ContentPlace } from '../../../replication/services/bucket-maintenance.ts';
import { formatCountWithNoun } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { AttachmentCommandBlocker, type BucketAdminClient } from './bucket-admin-client.ts';
import { ContentTally, ContentVisits, type DatabaseContentRow } from './content-visits.ts';

/** Enough for an election. */
const passesMax = 5;
const retryMs = 1_000;

interface Move {
  readonly client: BucketAdminClient;
  readonly to: ContentPlace;
  readonly moved: ContentTally;
  readonly progress: CliProgressReporter;
}

export async function moveContents(client: BucketAdminClient, to: ContentPlace, progress: CliProgressReporter) {
  const { location } = await client.state();
  if (to === 'bucket') await client.sweep([]);
  await client.setUploads(to === 'bucket');
  const move = { client, to, progress, moved: new ContentTally() };
  for (let pass = 1; ; pass += 1) {
    const visits = new ContentVisits(client);
    const hasMoved = await visits.attempt(() => movePass(move, visits));
    const { blockers } = visits;
    if (hasMoved && pass === passesMax) blockers.push(transient('Further contents keep arriving.'));
    const isOver = blockers.length === 0 ? !hasMoved : blockers.some(({ isTransient }) => !isTransient);
    if (isOver || pass === passesMax) return { location, moved: move.moved, visits };
    if (blockers.length > 0) await pause(retryMs);
  }
}

/** @returns whether a content has moved */
async function movePass(move: Move, visits: ContentVisits): Promise<boolean> {
  const { client, moved, progress, to } = move;
  const state = await client.state();
  const members = state.members.map(({ name }) => name);
  const watch = (member: string) => visits.attempt(() => client.watch(member, { leavesBucket: true }));
  const watches = to === 'disk' ? await Promise.all(members.map(watch)) : [];
  let hasMoved = false;
  for (const member of members) {
    const holders = new Set<string>();
    await visits.visit(member, to === 'disk' ? 'bucket' : 'disk', async (row) => {
      if (row.holder === 'copy') holders.add('A switch, a snapshot or a deletion of a database');
      if (row.holder === 'waiting_entry') holders.add('An entry of a log');
      if (row.holder !== 'database') return;
      const outcome = await moveContent(move, member, row);
      visits.noteDamage(row, outcome);
      if (outcome.kind !== 'done') return;
      hasMoved = true;
      moved.add(row);
      progress.show(
        `Moving on ${member}: ${formatCountWithNoun(moved.contents, 'file')}, ${formatDiskSize(moved.bytes)}`,
      );
    });
    for (const holder of holders) visits.blockers.push(transient(`${member}: ${holder} still names the bucket.`));
  }
  for (const [at, endWatch] of watches.entries()) {
    const arrivals = endWatch && (await visits.attempt(endWatch));
    if (arrivals?.length)
      visits.blockers.push(transient(`${members[at]}: An upload or a copy still names the bucket.`));
  }
  if (to === 'disk') await client.requireSameMembers(state);
  return hasMoved;
}

async function moveContent({ client, to }: Move, member: string, row: DatabaseContentRow): Promise<ContentOutcome> {
  const task = { kind: 'move', database: row.database, blob: row.blob, to, is_alone: false } as const;
  const own = await client.ask(member, task);
  if (own.kind !== 'led') return own;
  const led = await client.ask(own.leader, task);
  if (led.kind === 'led') throw transient(`The leader of ${row.database} has changed.`);
  // The leader may have deleted a content that this replica still has, or may have other objects for it.
  return led.kind === 'done' ? led : client.ask(member, { ...task, is_alone: true });
}

function transient(reason: string): AttachmentCommandBlocker {
  return new AttachmentCommandBlocker(reason, { isTransient: true });
}
