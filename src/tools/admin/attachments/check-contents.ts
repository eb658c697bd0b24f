/** `tercet attachments check`: has the members read every content that a document names in the bucket. */

import { formatDiskSize } from '../../../core/errors/format-size.ts';
import { formatCountWithNoun } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { BucketAdminClient } from './bucket-admin-client.ts';
import { ContentTally, ContentVisits } from './content-visits.ts';

export async function checkBucketContents(client: BucketAdminClient, progress: CliProgressReporter) {
  const { location, members } = await client.state();
  const visits = new ContentVisits(client);
  const [intact, repaired] = [new ContentTally(), new ContentTally()];
  /** Replicas share objects, which are read once. Each replica names the documents of damaged ones, because it may have others. */
  const intactNames = new Set<string | undefined>();
  for (const { name: member } of members) {
    await visits.visit(member, 'bucket', async (row) => {
      if (row.holder !== 'database' || intactNames.has(row.name)) return;
      const outcome = await client.ask(member, { kind: 'check', database: row.database, blob: row.blob });
      visits.noteDamage(row, outcome);
      if (outcome.kind === 'repaired') repaired.add(row);
      else if (outcome.kind === 'done') intactNames.add(row.name);
      else return;
      intact.add(row);
      progress.show(
        `Checking ${member}: ${formatCountWithNoun(intact.contents, 'file')}, ${formatDiskSize(intact.bytes)}`,
      );
    });
  }
  return { location, intact, repaired, visits };
}
