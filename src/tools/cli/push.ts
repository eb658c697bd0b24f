/** The CLI command `tercet push`, run by main.ts: makes a running cluster match an app's config file. */

import { defaultConfigFile, loadAppSpec } from '../push/config-file.ts';
import { pushApp } from '../push/push-app.ts';
import { formatCountWithNoun } from '../reporting/counts.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp } from './input/flags.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const flags = {
  config: { value: 'FILE', help: `The app's file (default ${defaultConfigFile}).` },
  'dry-run': { help: 'Print the plan, and change nothing.' },
  switch: { help: 'Also switch existing databases to the strategy that the file names.' },
  force: { help: 'Also go back to an earlier version, or take over the templates of another app.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Gives a cluster the templates, databases and settings of an app's config file, also for the databases that
exist. It prints its plan first, and deletes no data. If it is interrupted, run it again.

Exit status: 0 done · 1 refused, or no answer · 2 a mistake in the file or the flags · 3 done, but databases need --switch.`;

const epilog = `  tercet push --dry-run
  TERCET_ADMIN=admin:secret tercet push --url https://db.example`;

/** @returns the exit code @throws OptionsError */
export function runPushCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet push [flags]', description, flags, epilog);
  return runCliCommandAgainstNode(argv, { flags, operands: [], help }, push);
}

async function push({ node, progress, values }: CliCommandContext): Promise<number> {
  const file = values.get('config')?.[0] ?? defaultConfigFile;
  const app = await loadAppSpec(file);
  const print = (text: string) => {
    progress.clear();
    process.stdout.write(`${text}\n`);
  };
  const isDryRun = values.has('dry-run');
  const options = {
    node,
    isDryRun,
    maySwitch: values.has('switch'),
    isForced: values.has('force'),
    progress: { print, show: progress.show },
  };
  const { changes, needsSwitch } = await pushApp(app, options);
  const count = formatCountWithNoun(changes, 'change');
  if (changes === 0) print(`Nothing to change at ${node.url}.`);
  else print(isDryRun ? `A push would make ${count} at ${node.url}.` : `Made ${count} at ${node.url}.`);
  return needsSwitch ? 3 : 0;
}
