/** The CLI command `tercet dev`, run by main.ts: starts a local cluster, for an app with its config file, or with sample data and a guide. */

import { once } from 'node:events';
import { existsSync, realpathSync } from 'node:fs';
import { OptionsError } from '../../core/config/config.ts';
import { runAppSession } from '../dev/app-session.ts';
import { DevCluster, type DevClusterOptions } from '../dev/dev-cluster.ts';
import { defaultDevDirectory } from '../dev/directory.ts';
import { formatDevClusterGuide } from '../dev/guide.ts';
import { defaultConfigFile, requireConfigFile } from '../push/config-file.ts';
import { type CliProgressReporter, createCliProgressReporter } from '../reporting/progress.ts';
import { type CliFlagTable, formatCommandHelp, parseCommandLine } from './input/flags.ts';
import { onShutdownSignal } from './input/process-signals.ts';

const devFlags = {
  config: {
    value: 'FILE',
    help: `An app's file, in place of sample data (default ${defaultConfigFile}, if it exists).`,
  },
  fresh: { help: 'Start over: delete the data of earlier starts.' },
  nodes: { value: 'COUNT', help: 'How many nodes, 1 to 9 (default 3).' },
  region: { value: 'NAME', help: 'One region for all nodes, so that no write waits for one disk only.' },
  data: { value: 'DIR', help: 'Where the nodes keep their data (default .tercet).' },
  port: { value: 'PORT', help: 'First port; taken ones are skipped (default 5984). 0 takes any.' },
  share: { value: 'ADDRESS', help: 'Let invited phones open the apps at this address of this machine.' },
} as const satisfies CliFlagTable;

const description = `Runs a cluster on this machine to try things with: real processes, real data directories, everybody is admin. The
sample database "calendar" holds the public holidays of the world in the years around now and takes writes on every
node; "ledger" has one leader; "carts" has none, and answers when a majority of its replicas has.

For an app, the cluster has an admin, and no sample data. It gets the app's config file at the start, and whenever you
save it. A COMMAND, such as "vite", runs beside the nodes, and finds their addresses in the variable TERCET_URLS.
Commands such as "tercet push" and "tercet status" find these nodes and their admin in .tercet.`;

/** The origins of the web pages that may use the nodes. By default these are the pages that this machine serves. */
const corsVariable = 'TERCET_CORS_ORIGINS';
const keepAliveMs = 60_000;

/** @returns the exit code, after all nodes have stopped @throws OptionsError */
export async function runDevCommand(argv: readonly string[]): Promise<number> {
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  const [read, command] = [parseCommandLine(devFlags, argv.slice(0, end)), argv.slice(end + 1)];
  if (read.kind === 'help') {
    process.stdout.write(formatCommandHelp('tercet dev [flags] [-- COMMAND]', description, devFlags));
    return 0;
  }
  const hasDefault = command.length > 0 || existsSync(defaultConfigFile);
  const file = read.values.get('config')?.[0] ?? (hasDefault ? defaultConfigFile : undefined);
  if (file !== undefined) requireConfigFile(file);
  const options: DevClusterOptions = {
    isForApp: file !== undefined,
    isFresh: read.values.has('fresh'),
    count: wholeNumber('nodes', read.values.get('nodes')?.[0] ?? '3', { min: 1, max: 9 }),
    region: read.values.get('region')?.[0],
    directory: read.values.get('data')?.[0] ?? defaultDevDirectory,
    port: wholeNumber('port', read.values.get('port')?.[0] ?? '5984', { min: 0, max: 65_535 }),
    share: read.values.get('share')?.[0],
    corsOrigins: process.env[corsVariable] || 'loopback',
    program: realpathSync(process.argv[1]!),
  };
  if (file !== undefined && options.share !== undefined)
    throw new OptionsError(`--share is for the example apps, and ${file} makes this the cluster of your own app.`);
  const progress = createCliProgressReporter(process.stdout, () => performance.now());
  const cluster = new DevCluster(options, progress);
  printIgnoredVariables(progress);
  const stop = new AbortController();
  const stopping = once(stop.signal, 'abort').then(() => undefined);
  onShutdownSignal(() => stop.abort());
  // The timer keeps this process alive after all its nodes were killed: it must still stop nodes that were started by hand.
  const keepAlive = setInterval(() => undefined, keepAliveMs);
  // Stopping the nodes makes unfinished work fail. Nobody needs that error, and the race has taken it.
  const unlessStopped = <Result>(work: Promise<Result>) => Promise.race([work, stopping]);
  let code = 0;
  try {
    const running = await unlessStopped(cluster.start());
    if (running && file !== undefined)
      code = await runAppSession({
        nodes: running.nodes,
        directory: options.directory,
        file,
        command,
        progress,
        signal: stop.signal,
      });
    else {
      const guide = running && (await unlessStopped(cluster.addSamples(running)));
      if (guide) progress.print(`\nTercet is running.\n\n${formatDevClusterGuide(guide)}`);
      await stopping;
    }
    progress.print('Stopping…');
  } finally {
    clearInterval(keepAlive);
    await cluster.stop();
  }
  progress.print('All nodes have stopped. The next start finds their data.');
  process.exit(code);
}

function wholeNumber(flag: string, text: string, { min, max }: { min: number; max: number }): number {
  const value = Number(text);
  if (!/^\d+$/.test(text) || value < min || value > max) {
    throw new OptionsError(`--${flag} must be a whole number from ${min} to ${max}, not "${text}".`);
  }
  return value;
}

function printIgnoredVariables(progress: CliProgressReporter): void {
  const ignored = Object.keys(process.env).filter((name) => name.startsWith('TERCET_') && name !== corsVariable);
  if (ignored.length > 0) progress.print(`Not used here, only by "tercet serve": ${ignored.join(', ')}.`);
}
