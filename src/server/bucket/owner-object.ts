/**
 * The object that says which cluster may write and sweep below a prefix, for bucket-monitor.ts. A sweep of a second cluster would
 * delete all contents of the first. Objects never change, so a new owner adds `owner/000002` after `owner/000001`, and the last
 * one counts. Of two clusters that add the same number, the store lets one win.
 */

import type { ObjectRequestOptions, ObjectStore } from '../../storage/objects/object-store.ts';
import type { BucketOwner } from './core/observation.ts';

const prefix = 'owner/';

export async function readBucketOwner(
  store: ObjectStore,
  options: ObjectRequestOptions,
): Promise<BucketOwner | undefined> {
  let last: string | undefined;
  for await (const { name } of store.list(prefix, options)) if (/^owner\/\d{6}$/.test(name)) last = name;
  const bytes = last === undefined ? undefined : await store.get(last, options);
  if (bytes === undefined) return undefined;
  const [, cluster, id] = /^\{"cluster":"(\w+)","id":"(\w+)"\}\n$/.exec(Buffer.from(bytes).toString()) ?? [];
  return { generation: Number(last!.slice(prefix.length)), claim: cluster && id ? { cluster, id } : undefined };
}

/** False: another cluster has written this generation. */
export async function writeBucketOwner(
  store: ObjectStore,
  { generation, claim }: { readonly generation: number; readonly claim: NonNullable<BucketOwner['claim']> },
  options: ObjectRequestOptions,
): Promise<boolean> {
  const bytes = Buffer.from(`${JSON.stringify({ cluster: claim.cluster, id: claim.id })}\n`);
  return (await store.put(`${prefix}${String(generation).padStart(6, '0')}`, bytes, options)) === 'created';
}
