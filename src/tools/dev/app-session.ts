/** Runs an app beside the nodes of `tercet dev`: keeps its config file applied, and starts its own development server. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { OptionsError } from '../../core/config/config.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import { formatTextTable } from '../reporting/text-table.ts';
import { readAppAdmin } from './app-admin.ts';
import { watchAppConfig } from './config-watcher.ts';
import type { DevNodeInfo } from './guide.ts';

export interface AppSessionOptions {
  readonly file: string;
  /** Has the nodes' data. */
  readonly directory: string;
  /** The program and its arguments. Empty: the developer starts the app. */
  readonly command: readonly string[];
  readonly nodes: readonly DevNodeInfo[];
  readonly progress: CliProgressReporter;
  readonly signal: AbortSignal;
}

/** Resolves with the exit code when the command has ended, which the signal asks it to do. @throws OptionsError */
export async function runAppSession(options: AppSessionOptions): Promise<number> {
  const { command, nodes, progress, signal } = options;
  const urls = nodes.map(({ url }) => url);
  const stopping = once(signal, 'abort');
  await Promise.race([watchAppConfig(options), stopping]);
  if (signal.aborted) return 0;
  progress.print(formatAppGuide(options));
  return command.length > 0 ? runCommand(command, urls, signal) : stopping.then(() => 0);
}

function formatAppGuide({ directory, file, nodes }: AppSessionOptions): string {
  // Cookies know no ports, so a login at 127.0.0.1 would replace that of the app's page.
  const consoleUrl = `${nodes[0]!.url.replace('127.0.0.1', 'localhost')}/_console/`;
  const rows = nodes.map(({ name, pid, url }) => [name, url, `${pid}`]);
  return `
Tercet is running. Saving ${file} applies it.

${formatTextTable([['node', 'URL', 'pid'], ...rows])}
Console: ${consoleUrl}, as admin with the password ${readAppAdmin(directory)?.password}
Ctrl-C stops all nodes; the next start finds their data, "--fresh" starts over.`;
}

async function runCommand([program, ...argv]: readonly string[], urls: readonly string[], signal: AbortSignal) {
  const env = { ...process.env, TERCET_URLS: urls.join() };
  // On Windows, the programs of packages are scripts of the shell.
  const child = spawn(program!, argv, { stdio: 'inherit', env, shell: process.platform === 'win32' });
  signal.addEventListener('abort', () => child.kill());
  const [code] = await once(child, 'exit').catch((error: Error) => {
    throw new OptionsError(`Cannot run "${program}" (${error.message}): is it installed?`);
  });
  return signal.aborted ? 0 : (code ?? 1);
}
