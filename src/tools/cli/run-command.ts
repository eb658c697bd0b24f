/** Runs each CLI command that talks to a running node: parses its flags, prints help, connects, reports failures. */

import { NodeAdminRequestError, type RunningNodeClient } from '../admin/running-node-client.ts';
import { type CliProgressReporter, createCliProgressReporter } from '../reporting/progress.ts';
import { createNodeClientFromFlags } from './input/connection-flags.ts';
import { type CliFlagTable, type CliFlagValues, parseCommandLine } from './input/flags.ts';

/** The exit code for a backup that lacks data. 1 is a failure, and 2 a wrong command line. */
export const incompleteBackupExitCode = 3;

interface CommandSyntax {
  readonly flags: CliFlagTable;
  /** The names of the operands, as the help writes them. */
  readonly operands: readonly string[];
  readonly help: string;
}

export interface CliCommandContext {
  readonly values: CliFlagValues;
  readonly operands: readonly string[];
  readonly node: RunningNodeClient;
  /** Writes to standard error. */
  readonly progress: CliProgressReporter;
}

/** @returns the exit code @throws OptionsError */
export async function runCliCommandAgainstNode(
  argv: readonly string[],
  { flags, help, operands }: CommandSyntax,
  run: (command: CliCommandContext) => Promise<number>,
): Promise<number> {
  const read = parseCommandLine(flags, argv, operands);
  if (read.kind === 'help') {
    process.stdout.write(help);
    return 0;
  }
  const progress = createCliProgressReporter(process.stderr, () => performance.now());
  try {
    const node = await createNodeClientFromFlags(read.values, process.env, (text) => progress.print(text));
    return await run({ ...read, node, progress });
  } catch (error) {
    if (!(error instanceof NodeAdminRequestError)) throw error;
    progress.print(`tercet: ${error.message}`);
    return 1;
  } finally {
    progress.clear();
  }
}
