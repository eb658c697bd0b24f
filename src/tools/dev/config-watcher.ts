/** Pushes an app's config file to the cluster of `tercet dev`: at the start, and whenever the developer saves it or a file that it imports. */

import { watchFile } from 'node:fs';
import { OptionsError } from '../../core/config/config.ts';
import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import { loadAppSpec } from '../push/config-file.ts';
import { pushApp } from '../push/push-app.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import { findAppNode } from './app-admin.ts';

/** Polling follows a path, also when an editor saves by renaming a new file onto it. */
const pollMs = 250;

export interface ConfigWatcherOptions {
  readonly file: string;
  readonly directory: string;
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

async function pushAndReport({ directory, file, progress }: ConfigWatcherOptions, onFile: (path: string) => void) {
  try {
    const app = await loadAppSpec(file, onFile);
    const node = await findAppNode(directory);
    if (node === undefined) throw new NodeAdminRequestError('No node runs.');
    // Developers check out earlier commits.
    const { changes, needsSwitch } = await pushApp(app, { node, progress, isForced: true });
    progress.print(
      needsSwitch
        ? `Applied ${file}, except for the switch.`
        : changes > 0
          ? `Applied ${file}.`
          : `The nodes match ${file}.`,
    );
  } catch (error) {
    if (!(error instanceof OptionsError || error instanceof NodeAdminRequestError)) throw error;
    progress.print(`tercet: ${error.message}\nSave the file to try again.`);
  }
}
