#!/usr/bin/env node
/** The entry of the `tercet` command: runs a subcommand of cli/, and turns its errors into a line and an exit code. */

import { OptionsError } from './core/config/config.ts';
import { TercetError } from './core/errors/errors.ts';
import { packageVersion } from './core/runtime/version.ts';
import { DataDirectoryError } from './storage/store/data-directory.ts';
import { unknownCliNameError } from './tools/cli/input/flags.ts';

const help = `usage: tercet COMMAND [flags]

  init       Make a new app in a folder.
  serve      Run one node.
  dev        Run three nodes with sample data on this machine, and things to try.
  push       Make a cluster match an app's tercet.config.ts.
  status     Show who leads a running cluster, and how far the others are.
  check      Compare the documents of all replicas, and repair an odd copy.
  promote    Make a node the leader.
  switch     Give a live database another strategy of replication.
  node       Show the members of a running cluster; add, promote, remove and replace them.
  backup     Save a running cluster in a file, or continuously in a directory or a bucket.
  restore    Put a backup into a running cluster, or set its documents back to an earlier time.
  rebuild    Bring a lost cluster back from its points and its bucket.
  attachments
             Move large attachments into a bucket or back, check them, and sweep unused ones.
  import     Put a JSON or CSV file into a database.
  export     Write a database as JSON or CSV.

  --help     Show this. "tercet COMMAND --help" shows more.
  --version  Show the version.

Tercet is a replicated JSON document database that speaks CouchDB's HTTP API.
`;

/** Each command loads its modules when it runs: most commands are short, and a whole node has most of the modules. */
const commands = {
  init: async () => (await import('./tools/cli/init.ts')).runInitCommand,
  serve: async () => (await import('./tools/cli/serve.ts')).runServeCommand,
  dev: async () => (await import('./tools/cli/dev.ts')).runDevCommand,
  push: async () => (await import('./tools/cli/push.ts')).runPushCommand,
  status: async () => (await import('./tools/cli/status.ts')).runStatusCommand,
  check: async () => (await import('./tools/cli/check.ts')).runCheckCommand,
  promote: async () => (await import('./tools/cli/promote.ts')).runPromoteLeaderCommand,
  switch: async () => (await import('./tools/cli/switch.ts')).runSwitchStrategyCommand,
  node: async () => (await import('./tools/cli/node.ts')).runClusterMembershipCommand,
  backup: async () => (await import('./tools/cli/backup.ts')).runBackupCommand,
  restore: async () => (await import('./tools/cli/restore.ts')).runRestoreCommand,
  rebuild: async () => (await import('./tools/cli/rebuild.ts')).runRebuildCommand,
  attachments: async () => (await import('./tools/cli/attachments.ts')).runAttachmentsCommand,
  import: async () => (await import('./tools/cli/import.ts')).runImportCommand,
  export: async () => (await import('./tools/cli/export.ts')).runExportCommand,
} as const;

async function run([command, ...rest]: readonly string[]): Promise<number | undefined> {
  if (command !== undefined && Object.hasOwn(commands, command))
    return (await commands[command as keyof typeof commands]())(rest);
  switch (command) {
    case '--version':
      process.stdout.write(`${packageVersion}\n`);
      return 0;
    case undefined:
    case '--help':
    case '-h':
    case 'help':
      process.stdout.write(help);
      return 0;
    default:
      throw unknownCliNameError('command', `"${command}"`, [...Object.keys(commands), '--help', '--version']);
  }
}

/** A mistake of the operator is one sentence. A defect of the program shows where it happened. */
function reportError(error: unknown): number {
  const isDamage = error instanceof TercetError && error.code === 'damaged_data';
  const isMistake = error instanceof OptionsError || error instanceof DataDirectoryError || isDamage;
  process.stderr.write(`tercet: ${isMistake ? error.message : error instanceof Error ? error.stack : String(error)}\n`);
  return error instanceof OptionsError ? 2 : 1;
}

// A reader such as `head` may leave before the output ends.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') return;
  process.stderr.write(`tercet: Cannot write to standard output: ${error.message}.\n`);
  process.once('exit', () => {
    process.exitCode ||= 1;
  });
});

run(process.argv.slice(2)).then(
  (code) => {
    // Without a code the command goes on; process.exit would cut off output that is still on its way to a pipe.
    if (code !== undefined) process.exitCode = code;
  },
  (error: unknown) => process.exit(reportError(error)),
);
