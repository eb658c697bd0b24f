/** Runs a Hocuspocus server, which keeps its documents in memory and stores nothing. */

import { startAll } from './clusters/cluster.ts';
import { openBenchEditor } from './live-editors.ts';
import { cachedPackage } from './npm-cache.ts';
import { freePort } from './processes.ts';

export const hocuspocusVersion = '3.4.4';
export const hocuspocusDescription = `Hocuspocus ${hocuspocusVersion}, documents in memory only`;

export async function startHocuspocus() {
  const directory = cachedPackage('@hocuspocus/server', hocuspocusVersion);
  const port = await freePort();
  const program = `
    import { Server } from '@hocuspocus/server';
    await new Server({ port: ${port}, address: '127.0.0.1', quiet: true }).listen();`;
  const { found, pids, stop } = await startAll(
    [{ command: process.execPath, parameters: ['--input-type=module', '-e', program], directory }],
    () => openBenchEditor(`ws://127.0.0.1:${port}`, 'ready', 'hocuspocus'),
  );
  found.close();
  return { port, pid: pids[0]!, stop };
}
