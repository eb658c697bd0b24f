/**
 * Starts and stops the local demo cluster of the command `tercet dev`: real nodes with the same sample data on each.
 *
 * A user could type everything that it does: the nodes are `tercet serve` processes with their own data directories,
 * and the data goes in through the HTTP API of one of them.
 */

import { existsSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';
import { OptionsError } from '../../core/config/config.ts';
import { type FreePortSearchResult, findFreePorts } from '../../core/runtime/free-ports.ts';
import { formatLogLineForTerminal } from '../../core/runtime/pino-logger.ts';
import { packageDirectory } from '../../core/runtime/version.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import { prepareAppAdmin } from './app-admin.ts';
import {
  clearDevClusterDirectory,
  type DevClusterDirectory,
  findDevClusterDirectory,
  loadOrCreateDevProxyKey,
  pouchdbSampleDirectoryName,
  prepareDevClusterDirectory,
  recordDevClusterProcesses,
} from './directory.ts';
import { serveExampleApps } from './example-apps.ts';
import { type DevClusterGuide, quoteShellArgument } from './guide.ts';
import { checkDevProxyOptions, startDevLanProxy } from './lan-proxy.ts';
import { type DevNodeProcess, startDevNodeProcess } from './node-process.ts';
import { stopOrphanedDevNodes } from './orphaned-nodes.ts';
import { readSampleCalendar } from './sample-data.ts';
import { loadSampleDatabases } from './sample-databases.ts';

/** By default one for each node: all of them take writes to multi-leader databases by themselves, so conflicts can be tried. */
const regions = ['seoul', 'oregon', 'paris', 'mumbai', 'lagos', 'sydney', 'dublin', 'toronto', 'lima'] as const;
/** The example apps have a port above those of nine nodes. */
const appsPortDistance = 9;

export interface DevClusterOptions {
  readonly isFresh: boolean;
  /** An app's nodes have a server admin. Otherwise everybody is one. */
  readonly isForApp: boolean;
  readonly count: number;
  /** The region of all nodes; undefined: each has its own. */
  readonly region: string | undefined;
  readonly directory: string;
  /** The first port to try; 0 takes any. */
  readonly port: number;
  /** The address at which phones reach the apps. */
  readonly share: string | undefined;
  readonly corsOrigins: string;
  /** The path of the `tercet` program. */
  readonly program: string;
}

interface RunningDevNodes {
  readonly nodes: readonly DevNodeProcess[];
  readonly directory: DevClusterDirectory;
}

export class DevCluster {
  readonly #options: DevClusterOptions;
  readonly #progress: CliProgressReporter;
  readonly #started: Promise<DevNodeProcess>[] = [];

  /** @throws OptionsError */
  constructor(options: DevClusterOptions, progress: CliProgressReporter) {
    if (options.region !== undefined && options.count === 2)
      throw new OptionsError(
        'A region of two nodes takes no writes while one is away: use three, or leave out --region.',
      );
    if (options.share !== undefined)
      checkDevProxyOptions({ address: options.share, directory: join(packageDirectory, 'dist', 'examples') });
    this.#options = options;
    this.#progress = progress;
  }

  /** Starts the nodes, with the data of earlier starts. @throws OptionsError */
  async start(): Promise<RunningDevNodes> {
    const [options, progress] = [this.#options, this.#progress];
    const names = Array.from({ length: options.count }, (_, index) => `n${index + 1}`);
    const directory = await openDirectory(options, names, progress);
    const choice = await findFreePorts(options.port, options.count);
    printTakenPorts(choice, progress);
    const nodes = await this.#startNodes(names, choice.ports, directory);
    recordDevClusterProcesses(directory, {
      pid: process.pid,
      nodes: nodes.map(({ name, url, pid }) => ({ name, url, pid })),
    });
    return { nodes, directory };
  }

  /** Loads the sample data, and serves the example apps. @throws OptionsError, NodeAdminRequestError */
  async addSamples({ directory, nodes }: RunningDevNodes): Promise<DevClusterGuide> {
    const [options, progress] = [this.#options, this.#progress];
    const events = readSampleCalendar(
      join(packageDirectory, 'dist', 'sample', 'calendar.ndjson.gz'),
      new Date().getFullYear(),
    );
    return {
      nodes,
      ...(await loadSampleDatabases(nodes, events, progress)),
      ...(await startApps(options, nodes, directory)),
      pouchdb: resolveFrom('pouchdb'),
      pouchdbData: join(directory.path, pouchdbSampleDirectoryName),
      executable: nodeProgram(),
      program: options.program,
      isOnWindows: process.platform === 'win32',
    };
  }

  /** It may be called during the start, which then fails. */
  async stop(): Promise<void> {
    const outcomes = await Promise.allSettled(this.#started);
    await Promise.all(outcomes.map((outcome) => outcome.status === 'fulfilled' && outcome.value.stop()));
    // The user may have started nodes again in another terminal, which the Ctrl-C in this one does not reach.
    const directory = findDevClusterDirectory(this.#options.directory);
    if (directory?.run?.pid !== process.pid) return;
    await stopOrphanedDevNodes(directory, (name, pid) =>
      this.#progress.print(`Stopping ${name} too, which was started by hand (process ${pid})…`),
    );
  }

  #startNodes(names: readonly string[], ports: readonly number[], directory: DevClusterDirectory) {
    const progress = this.#progress;
    const peers = names.map((name, index) => `${name}=http://127.0.0.1:${ports[index]}`).join(',');
    const admin = this.#options.isForApp ? prepareAppAdmin(directory) : [];
    progress.show(`Starting ${names.length} nodes…`);
    for (const [index, name] of names.entries()) {
      const [listen, data] = [`127.0.0.1:${ports[index]}`, join(directory.path, name)];
      const region = this.#options.region ?? regions[index]!;
      const command = [
        ...[nodeProgram(), this.#options.program, 'serve', '--node', name, '--listen', listen],
        ...['--data', data, '--peers', peers, '--region', region, '--cluster', directory.cluster],
        ...['--log-level', 'warn', '--cors-origins', this.#options.corsOrigins, ...admin],
      ];
      // The developer has made these changes, and needs no line about each.
      const onLog = (line: string) =>
        void (line.endsWith('"msg":"audit"}') || progress.print(formatLogLine(line, name)));
      const onEnd = (how: string) =>
        progress.print(`\n${name} ${how}. Start it again with:\n\n   ${command.map(quoteShellArgument).join(' ')} &\n`);
      this.#started.push(startDevNodeProcess({ name, data, command, url: `http://${listen}`, region, onLog, onEnd }));
    }
    return Promise.all(this.#started).catch((error: Error) => {
      throw new OptionsError(error.message);
    });
  }
}

async function startApps(
  { port, share }: DevClusterOptions,
  nodes: readonly DevNodeProcess[],
  data: DevClusterDirectory,
): Promise<Pick<DevClusterGuide, 'apps' | 'invitation'>> {
  const { ports } = await findFreePorts(port === 0 ? 0 : port + appsPortDistance, share ? 2 : 1);
  const served = { directory: join(packageDirectory, 'dist', 'examples'), nodes };
  const invitation =
    share &&
    (await startDevLanProxy({ ...served, port: ports[1]!, address: share, key: loadOrCreateDevProxyKey(data) }));
  return { apps: await serveExampleApps({ ...served, port: ports[0]!, invitation }), invitation };
}

async function openDirectory(
  { directory, isFresh }: DevClusterOptions,
  names: readonly string[],
  progress: CliProgressReporter,
): Promise<DevClusterDirectory> {
  const found = findDevClusterDirectory(directory);
  if (found !== undefined) {
    await stopOrphanedDevNodes(found, (name, pid) =>
      progress.print(`${name} still runs since an earlier start (process ${pid}); stopping it…`),
    );
  }
  if (!isFresh || found === undefined) return prepareDevClusterDirectory(directory, names, found);
  clearDevClusterDirectory(found);
  return prepareDevClusterDirectory(directory, names, undefined);
}

function printTakenPorts({ taken, ports }: FreePortSearchResult, progress: CliProgressReporter): void {
  if (taken.length === 0) return;
  const what = taken.length === 1 ? 'Port' : 'Ports';
  const verb = taken.length === 1 ? 'is' : 'are';
  progress.print(`${what} ${taken.join(', ')} ${verb} taken by other programs; using ${ports.join(', ')}.`);
}

/** `node`, if the PATH leads to the Node that runs this, because people read these lines; otherwise the full path. */
function nodeProgram(): string {
  const directories = (process.env.PATH ?? '').split(delimiter);
  const found = directories.map((directory) => join(directory, 'node')).find((path) => existsSync(path));
  return found !== undefined && realpathSync(found) === realpathSync(process.execPath) ? 'node' : process.execPath;
}

function formatLogLine(line: string, name: string): string {
  return line.startsWith('{') ? formatLogLineForTerminal(line).trimEnd() : `${name}: ${line}`;
}

function resolveFrom(specifier: string): string | undefined {
  try {
    return createRequire(import.meta.url).resolve(specifier);
  } catch {
    // The package is optional, so it is normal that it is not installed.
    return undefined;
  }
}
