/** The CLI command `tercet serve`, run by main.ts: starts one database node, and stops it cleanly on a signal. */

import { readFileSync } from 'node:fs';
import { type NodeOptions, resolveNodeOptions } from '../../core/config/config.ts';
import { openNode, type TercetNode } from '../../node.ts';
import { requireFreePort } from '../../server/http/listening.ts';
import { formatCommandHelp } from './input/flags.ts';
import { onShutdownSignal } from './input/process-signals.ts';
import { readServeCommandOptions, serveCommandFlags } from './input/serve-options.ts';

/**
 * Less than the 30 s after which orchestrators kill a process. Closing that takes longer is cut off, and no
 * acknowledged write is lost.
 */
const closeMsMax = 25_000;

const description = `Runs one node of a cluster, or a single one. It prints one line to standard output when it is ready, and logs to
standard error. SIGTERM or Ctrl-C stops it: it finishes what it is answering, closes its data and exits with 0; a second
one exits at once.`;

const epilog = `Every flag may also stand in the environment (--cors-origins as TERCET_CORS_ORIGINS) or in the config file
({"cors-origins": "…"}); a flag beats the environment, and that beats the file.

  tercet serve                                            a single node on http://127.0.0.1:5984, everybody is admin
  tercet serve --listen 0.0.0.0:5984 --admin anna:secret  reachable from outside
  tercet serve --node n2 --listen 10.0.0.2:5984 --admin anna:secret --secret-file secret \\
    --peers n1=http://10.0.0.1:5984,n2=http://10.0.0.2:5984,n3=http://10.0.0.3:5984`;

/**
 * @returns the exit code to end with at once; undefined while the node runs
 * @throws OptionsError, DataDirectoryError
 */
export async function runServeCommand(argv: readonly string[]): Promise<number | undefined> {
  const read = readServeCommandOptions({ argv, environment: process.env, readFile: readFileSync });
  if (read.kind === 'help') {
    process.stdout.write(formatCommandHelp('tercet serve [flags]', description, serveCommandFlags, epilog));
    return 0;
  }
  // A request to stop that arrives while the node is opening waits until it has opened.
  const opening = open({ logLevel: 'info', ...read.options });
  const hasCertificates = read.options.tlsCert !== undefined || read.options.tlsCa !== undefined;
  onShutdownSignal(
    (reason) => void stop(opening, reason),
    hasCertificates ? () => void opening.then((node) => node.renewCertificates(), ignoreError) : undefined,
  );
  const node = await opening;
  process.stdout.write(`tercet ${node.name} is ready at ${node.url}\n`);
  process.send?.({ kind: 'ready', url: node.url });
  return undefined;
}

/** The port is checked first, so that a node that cannot listen does not create a data directory and a group. */
async function open(options: NodeOptions): Promise<TercetNode> {
  await requireFreePort(resolveNodeOptions(options));
  return openNode(options);
}

/** Ignores a failed start here, because the start reports it itself. */
function ignoreError(): void {}

async function stop(opening: Promise<TercetNode>, reason: string): Promise<void> {
  const overdue = setTimeout(() => {
    process.stderr.write(`tercet: closing took longer than ${closeMsMax / 1000} s and was cut off\n`);
    process.exit(1);
  }, closeMsMax);
  overdue.unref();
  try {
    const node = await opening;
    await node.close();
    process.stdout.write(`tercet ${node.name} has stopped (${reason})\n`);
    process.exit(0);
  } catch (error) {
    process.stderr.write(`tercet: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(1);
  }
}
