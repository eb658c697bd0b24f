/** The ratios in the READMEs. Their sentences are written by hand, in two languages, and only the ratios come from the results. */

import { manyCallers, programRowsOf } from '../programs/rows.ts';
import type { Work } from '../programs/works.ts';
import type { RowId } from '../rows.ts';
import type { Figures } from './figures.ts';

const besideBoth = (callers: number, works: readonly Work[]) =>
  works.flatMap((work) => programRowsOf('tercet', { work, callers }));

/** In the order in which a README has them. */
export const readmeRows: readonly RowId[] = [
  ...besideBoth(manyCallers, ['add', 'get', 'raise', 'transact', 'find']),
  ...besideBoth(1, ['add', 'get', 'find']),
  'three-put-64-etcd-grpc',
  'three-get-64-etcd-grpc',
  'three-gap-killed-etcd-http',
  'device-first',
];

const ratio = /[\d.,]*\d×/g;

/** @throws Error if the README has another number of ratios */
export function fillReadme(readme: string, figures: Figures): string {
  const count = readme.match(ratio)?.length ?? 0;
  if (count !== readmeRows.length)
    throw new Error(`A README has ${count} ratios, and bench/publish/readme.ts names ${readmeRows.length}.`);
  const ratios = readmeRows.map((row) => figures.ratio(row));
  return readme.replace(ratio, () => ratios.shift()!);
}
