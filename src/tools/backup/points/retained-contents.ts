/**
 * The contents in the bucket that retained points refer to, for `tercet attachments sweep`. The cluster knows where its points go,
 * so a sweep cannot overlook a target, or take an old copy for it.
 */

import type { BackupTarget } from '../../../storage/database/backup-targets.ts';
import type { ObjectStore } from '../../../storage/objects/object-store.ts';
import { AttachmentCommandBlocker } from '../../admin/attachments/bucket-admin-client.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { fetchBackupTargets, recordedTargetName } from '../capture/known-targets.ts';
import { readBucketReferences } from './bucket-references.ts';
import { formatPointTime } from './manifest.ts';
import { chainsBegunBy, PointArchive } from './point-archive.ts';

/** @throws AttachmentCommandBlocker, ObjectStoreError */
export async function* namesInRetainedPoints(
  node: RunningNodeClient,
  { forgotten, stores }: { readonly stores: readonly ObjectStore[]; readonly forgotten: readonly string[] },
  { cluster, location }: { readonly cluster: string; readonly location: string },
): AsyncGenerator<string> {
  // A target is listed after the cluster has named its last point, so it has that point or a later one.
  const known = await fetchBackupTargets(node);
  const gone = forgotten.map((typed) => recordedTargetName(typed, known));
  const targets = known.filter(({ target }) => !gone.includes(target));
  const archives = await Promise.all(stores.map((store) => PointArchive.open(store)));
  const empty = archives.find(({ chains }) => chains.length === 0);
  if (empty !== undefined) throw refusal(`${empty.store.location} has no points: name the target of "tercet backup".`);
  const others = new Set(archives.filter(({ store }) => targets.every(({ target }) => target !== store.location)));
  for (const target of targets) {
    const archive = archives.find(({ store }) => store.location === target.target) ?? (await findCopy(others, target));
    requireLastPoint(archive, target);
    others.delete(archive);
  }
  for (const archive of archives) {
    let refersToBucket = false;
    for await (const [, , content] of readBucketReferences(archive)) {
      refersToBucket ||= content.location === location;
      yield content.name;
    }
    // After a take-over, the points of the former owner may still need their objects.
    if (!refersToBucket && archive.chains.every((chain) => chain.cluster !== cluster))
      throw refusal(`The points in ${archive.store.location} belong to another cluster: name the target of this one.`);
  }
}

/** A directory may have another path on this machine. */
async function findCopy(archives: Iterable<PointArchive>, target: BackupTarget): Promise<PointArchive | undefined> {
  const atMs = Date.parse(target.made_at);
  for (const archive of archives) {
    const [chain] = chainsBegunBy(archive.chains, atMs);
    if (chain !== undefined && (await archive.readChain(chain)).manifests.some(({ at }) => at === atMs)) return archive;
  }
  return undefined;
}

function requireLastPoint(archive: PointArchive | undefined, { made_at, target }: BackupTarget): asserts archive {
  const forget = `If that target is gone for good, add --forget ${target}.`;
  if (archive === undefined)
    throw refusal(
      `The cluster stored a point in ${target} at ${made_at}, and no --backups has it: add --backups ${target}. ${forget}`,
    );
  const lastAtMs = Math.max(...archive.chains.map((chain) => chain.lastAtMs));
  if (lastAtMs < Date.parse(made_at))
    throw refusal(
      `${target} is a stale copy: it ends at ${formatPointTime(lastAtMs)}, and the cluster stored a point at ${made_at}. ${forget}`,
    );
}

function refusal(reason: string): AttachmentCommandBlocker {
  return new AttachmentCommandBlocker(reason, { isTransient: false });
}
