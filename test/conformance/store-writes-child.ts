/**
 * A process that makes each kind of write in a store of its own, and is then killed with all of them open.
 *
 * Arguments: the folder for the data directories, which are numbered.
 */

import { join } from 'node:path';
import { kindsOfWrites } from './store-writes.ts';

// The store's own timers keep no process alive.
setInterval(() => {}, 1_000);
for (const [at, write] of Object.values(kindsOfWrites).entries()) await write(join(process.argv[2]!, String(at)));
process.kill(process.pid, 'SIGKILL');
