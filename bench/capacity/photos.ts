/** Three nodes take photos, with or without a bucket. Then a follower starts again. */

import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { S3Mock } from '../../test/support/s3-mock.ts';
import { startAll, until } from '../clusters/cluster.ts';
import { type BenchClusterMember, newMembers, prepare, programOf } from '../clusters/tercet.ts';
import { countDocuments, requestJson } from '../database-requests.ts';
import { writtenBytes } from '../processes.ts';
import type { BenchSettings } from '../settings.ts';
import { groupDatabase } from '../wires/http.ts';
import type { CapacityFigures } from './rows.ts';

const photoBytes = 3_000_000;
/** The store goes on compacting after the last write. It is done when all nodes together write less than this in a second. */
const quietBytesMax = 100_000;

export async function measurePhotos(
  { photos }: BenchSettings,
  directory: string,
  store?: S3Mock,
): Promise<CapacityFigures> {
  const members = await newMembers(3);
  const flags = store === undefined ? [] : ['--attachments', `s3://${store.bucket}/photos`, ...store.flags];
  const nodes = new Map<BenchClusterMember, { readonly pids: readonly number[]; stop(): Promise<void> }>();
  const start = async (member: BenchClusterMember) => {
    const program = programOf(member, members, directory);
    const launch = { ...program, parameters: [...program.parameters, ...flags], environment: store?.environment ?? {} };
    nodes.set(member, await startAll([launch], async () => true));
  };
  const written = () => members.map((member) => writtenBytes(nodes.get(member)!.pids[0]!) ?? Number.NaN);
  const writtenSince = (before: readonly number[]) => written().map((bytes, at) => bytes - before[at]!);
  try {
    for (const member of members) await start(member);
    const leader = await until('there is a leader', () => prepare(members, 'strategy=single-leader'), 30);
    const usesBucket = async () =>
      (await (await fetch(`${leader.url}/metrics`)).text()).match(/bucket_state.*"active"/)?.[0];
    if (store !== undefined) await until('the cluster uses the bucket', usesBucket, 30);
    const before = written();
    for (let number = 0; number < photos; number++) {
      const upload = { method: 'PUT', headers: { 'content-type': 'image/jpeg' }, body: randomBytes(photoBytes) };
      const answer = await fetch(`${leader.url}/${groupDatabase}/photo-${number}/photo.jpg`, upload);
      const text = await answer.text();
      if (!answer.ok) throw new Error(`a photo was answered ${answer.status}: ${text}`);
    }
    // A linearizable read waits until its node has all photos.
    for (const { name, url } of members)
      await until(`${name} has the photos`, () => countDocuments(`${url}/${groupDatabase}`));
    await until('the disks are quiet', async () => {
      const earlier = written();
      await pause(1_000);
      return writtenSince(earlier).reduce((sum, bytes) => sum + bytes) > quietBytesMax ? undefined : true;
    });
    const megabytes = Math.max(...writtenSince(before)) / 1e6;

    const follower = members.find((member) => member !== leader)!;
    await nodes.get(follower)!.stop();
    const startedAt = performance.now();
    await start(follower);
    await until(`${follower.name} is ready`, () => requestJson(`${follower.url}/readyz`));
    const place = store === undefined ? 'disk' : 'bucket';
    return {
      [`photos-${place}-written`]: megabytes,
      [`photos-${place}-start`]: (performance.now() - startedAt) / 1_000,
    };
  } finally {
    await Promise.all([...nodes.values()].map(({ stop }) => stop()));
  }
}
