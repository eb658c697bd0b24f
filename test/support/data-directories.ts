/** Data directories for tests of how copies are noticed. */

import { mkdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Changes the store later than it was made, as a node does when it starts. */
export async function touchStoreDirectory(dataDirectory: string): Promise<void> {
  const level = join(dataDirectory, 'level');
  await mkdir(level, { recursive: true });
  for (;;) {
    await writeFile(join(level, 'LOCK'), '');
    await rm(join(level, 'LOCK'));
    const { birthtimeNs, ctimeNs } = await stat(level, { bigint: true });
    if (ctimeNs !== birthtimeNs) return;
  }
}
