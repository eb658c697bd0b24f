/** What the recipes of docs/operating/growing.md cost: reads at a learner, photos with and without a bucket, and points of a backup. */

import { type S3Mock, startS3Mock } from '../../test/support/s3-mock.ts';
import { measureLearnerReads } from '../capacity/learner-reads.ts';
import { measurePhotos } from '../capacity/photos.ts';
import { measurePoints } from '../capacity/points.ts';
import { type CapacityFigures, capacityRows } from '../capacity/rows.ts';
import type { RowId } from '../rows.ts';
import { type BenchPart, inDirectory, whileRunning } from './part.ts';

async function withStore(measure: (store: S3Mock) => Promise<CapacityFigures>): Promise<CapacityFigures> {
  const store = await startS3Mock();
  return measure(store).finally(() => store.close());
}

export const capacity: BenchPart = {
  rows: Object.keys(capacityRows) as RowId[],
  run: async (context) => {
    const { settings, systems } = context;
    const tercet = systems.find(({ name }) => name === 'tercet');
    if (tercet === undefined) return [];
    context.describe('capacity: single-leader databases, and an imitation of S3 in the memory of the benchmark, once');
    const steps: Readonly<Record<string, (directory: string) => Promise<CapacityFigures>>> = {
      'reads at a learner': (directory) => measureLearnerReads(settings, directory),
      'photos on disks': (directory) => measurePhotos(settings, directory),
      'photos in a bucket': (directory) => withStore((store) => measurePhotos(settings, directory, store)),
      'points of a backup': (directory) =>
        withStore((store) =>
          whileRunning(tercet, directory, (node) => measurePoints(settings, directory, { node, store })),
        ),
    };
    const figures: CapacityFigures = {};
    for (const [what, measure] of Object.entries(steps)) {
      await context.turn(`capacity: ${what}`);
      try {
        Object.assign(figures, await inDirectory(context, measure));
      } catch (error) {
        context.problem(`capacity, ${what}: ${(error as Error).message}`);
      }
    }
    return Object.entries(figures).map(([row, value]) => ({ row: row as RowId, system: 'tercet', value }));
  },
};
