/** Formats a row of `_changes`, for that endpoint and for the batches of `_news`. */

import type { ChangeRow } from '../../../storage/database/model.ts';

/** The row without its document and its closing brace. */
export function formatChangeRowHead(row: ChangeRow, sequence: string | null): string {
  const revisions = row.revisions.map((revision) => `{"rev":"${revision}"}`).join(',');
  const seq = sequence === null ? 'null' : `"${sequence}"`;
  const deleted = row.deleted ? ',"deleted":true' : '';
  return `{"seq":${seq},"id":${JSON.stringify(row.id)},"changes":[${revisions}]${deleted}`;
}
