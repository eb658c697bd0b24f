/** The names of the objects of continuous backups (docs/reference/formats.md). Objects with other names are never read or deleted. */

import type { ListedObject, ObjectRequestOptions, ObjectStore } from '../../../storage/objects/object-store.ts';

const prefix = 'points/';
const pattern =
  /^points\/(\d{10})\.(?:(manifest|summary|damage)|(claim)-[0-9a-f]{16}|data-([0-9a-f]{16})-\d{6}|expired-(\d{10})|began-(\d{1,15}))$/;

export type PointObject = ListedObject & { readonly number: number } & (
    | { readonly kind: 'manifest' | 'summary' | 'damage' | 'claim' }
    | { readonly kind: 'data'; readonly id: string }
    | { readonly kind: 'began'; readonly atMs: number }
    | { readonly kind: 'expired'; readonly last: number }
  );

const padded = (number: number) => String(number).padStart(10, '0');

export const pointObjectNames = {
  manifest: (number: number) => `${prefix}${padded(number)}.manifest`,
  data: ({ id, number }: { readonly id: string; readonly number: number }, index: number) =>
    `${prefix}${padded(number)}.data-${id}-${String(index).padStart(6, '0')}`,
  claim: ({ id, number }: { readonly id: string; readonly number: number }) => `${prefix}${padded(number)}.claim-${id}`,
  summary: (last: number) => `${prefix}${padded(last)}.summary`,
  began: ({ at, number }: { readonly at: number; readonly number: number }) => `${prefix}${padded(number)}.began-${at}`,
  damage: (chain: number) => `${prefix}${padded(chain)}.damage`,
  expired: (first: number, last: number) => `${prefix}${padded(first)}.expired-${padded(last)}`,
} as const;

/** The objects of the points from `first` on, in the order of their numbers. */
export async function listPointObjects(
  store: ObjectStore,
  first: number,
  options: ObjectRequestOptions,
): Promise<PointObject[]> {
  const objects: PointObject[] = [];
  for await (const listed of store.list(prefix, { ...options, after: `${prefix}${padded(first)}` })) {
    const [, digits, kind, claim, id, last, atMs] = pattern.exec(listed.name) ?? [];
    if (digits === undefined) continue;
    const object = { ...listed, number: Number(digits) };
    if (id !== undefined) objects.push({ ...object, kind: 'data', id });
    else if (last !== undefined) objects.push({ ...object, kind: 'expired', last: Number(last) });
    else if (atMs !== undefined) objects.push({ ...object, kind: 'began', atMs: Number(atMs) });
    else if (claim !== undefined) objects.push({ ...object, kind: 'claim' });
    else objects.push({ ...object, kind: kind as 'manifest' | 'summary' | 'damage' });
  }
  return objects;
}
