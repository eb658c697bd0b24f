/** The frame of every command that talks to a running node: its help, its flags, and one line when the node fails. */

import { type RunningNode, RunningNodeError } from '../admin/running-node.ts';
import { type Progress, progressOn } from '../reporting/progress.ts';
import { type FlagTable, readFlags, type Values } from './input/flags.ts';
import { runningNode } from './input/node-flags.ts';

/** The exit code for a backup that lacks data. 1 is a failure, and 2 a wrong command line. */
export const exitWithGaps = 3;

interface Syntax {
  readonly flags: FlagTable;
  /** The names of the operands, as the help writes them. */
  readonly operands: readonly string[];
  readonly help: string;
}

export interface CommandCall {
  readonly values: Values;
  readonly operands: readonly string[];
  readonly node: RunningNode;
  /** Writes to standard error. */
  readonly progress: Progress;
}

/** @returns the exit code @throws OptionsError */
export async function runCommand(
  argv: readonly string[],
  { flags, help, operands }: Syntax,
  run: (command: CommandCall) => Promise<number>,
): Promise<number> {
  const read = readFlags(flags, argv, operands);
  if (read.kind === 'help') {
    process.stdout.write(help);
    return 0;
  }
  const progress = progressOn(process.stderr, () => performance.now());
  try {
    return await run({ ...read, node: runningNode(read.values, process.env), progress });
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    progress.print(`tercet: ${error.message}`);
    return 1;
  } finally {
    progress.clear();
  }
}
