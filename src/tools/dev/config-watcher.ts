/** Pushes an app's config file to the cluster of `tercet dev`: at the start, and whenever the developer saves it or a file that it imports. */

import { watchFile } from 'node:fs';
import { OptionsError } from '../../core/config/config.ts';
import { createRunningNodeClient, NodeAdminRequestError } from '../admin/running-node-client.ts';
import { loadAppSpec } from '../push/config-file.ts';
import { pushApp } from '../push/push-app.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';

/** Polling follows a path, also when an editor saves by renaming a new file onto it. */
const pollMs = 250;

export interface ConfigWatcherOptions {
  readonly file: string;
  readonly urls: readonly string[];
  readonly progress: CliProgressReporter;
}

/** Resolves after the first push, and watches until the process ends. A mistake in the file is printed, and the next save may mend it. */
export function watchAppConfig(options: ConfigWatcherOptions): Promise<void> {
  const watched = new Set<string>();
  let pushing = Promise.resolve();
  const watch = (path: string) => {
    if (!watched.has(path)) watchFile(path, { interval: pollMs, persistent: false }, pushAgain);
    watched.add(path);
  };
  function pushAgain() {
    pushing = pushing.then(() => pushAndReport(options, watch));
  }
  pushAgain();
  return pushing;
}

async function pushAndReport({ file, progress, urls }: ConfigWatcherOptions, onFile: (path: string) => void) {
  try {
    const app = await loadAppSpec(file, onFile);
    const { changes } = await pushApp(app, { node: await findRunningNode(urls), progress });
    progress.print(changes === 0 ? `The nodes match ${file}.` : `Applied ${file}.`);
  } catch (error) {
    if (!(error instanceof OptionsError || error instanceof NodeAdminRequestError)) throw error;
    progress.print(`tercet: ${error.message}\nSave the file to try again.`);
  }
}

/** Developers kill nodes to see what their app does. */
function findRunningNode(urls: readonly string[]) {
  const nodes = urls.map((url) => createRunningNodeClient(url));
  const answers = nodes.map((node) => node.json('GET', '/', { timeoutMs: 5_000 }).then(() => node));
  return Promise.any(answers).catch(() => nodes[0]!);
}
