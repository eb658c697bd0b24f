/**
 * Refuses to start a node without an admin if its data directory has had one, as after an empty variable: everybody
 * could then use the data. An empty marker file records the fact. wiring/disk.ts checks it at every start.
 */

import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type NodeSettings, OptionsError } from '../../core/config/config.ts';
import { fsyncDirectory } from '../../storage/store/data-directory.ts';

type AdminSettings = Pick<NodeSettings, 'admins' | 'dataDirectory' | 'noAdmin'>;

/** @throws OptionsError if the directory has had an admin, and the node has none without having asked for that */
export async function enforceAdminMarkerFile({ admins, dataDirectory, noAdmin }: AdminSettings): Promise<void> {
  const marker = join(dataDirectory, 'HAS_ADMIN');
  const hasAdmin = admins.size > 0;
  if (hasAdmin === existsSync(marker)) return;
  if (hasAdmin) await writeFile(marker, '');
  else if (noAdmin) await rm(marker);
  else {
    throw new OptionsError(
      `The data directory ${dataDirectory} has had an admin, and this start names none, so everybody could do everything. ` +
        'Check --admin or TERCET_ADMIN (`admins` of openNode). To run without an admin, add --no-admin (`noAdmin: true`) once.',
    );
  }
  await fsyncDirectory(dataDirectory);
}
