/** The CLI command `tercet rebuild TARGET`, run by main.ts: makes empty nodes the successor of a lost cluster. */

import { resolve } from 'node:path';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { ObjectStoreError } from '../../storage/objects/object-store.ts';
import { openObjectStore } from '../../storage/objects/open-object-store.ts';
import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import { beginRebuild, endRebuild, needsNoRebuild, ownBucket } from '../backup/rebuild/rebuild-steps.ts';
import { runBackupOnPoints } from './backup-points.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp } from './input/flags.ts';
import { parseRestoreOptions, restoreFlags } from './input/restore-flags.ts';
import { s3Flags, s3SettingsFromFlags } from './input/s3-flags.ts';
import { restoreExitCodes, restorePoint } from './restore.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const rebuildFlags = {
  at: restoreFlags.at,
  attachments: restoreFlags.attachments,
  ...s3Flags,
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Rebuilds a lost cluster on nodes that were started with its options and with empty disks. TARGET is the directory or
s3://bucket/prefix of its points. The command takes the bucket of attachments over, restores all databases, accounts and replications,
and stores a full point in TARGET. The old nodes must be gone for good. After an interruption, run it again.

Exits with 0 when all is back, with 3 when it has brought back all that is whole and has named the rest, with 1 when a node or the
store fails, and with 2 for a wrong command or a damaged point.`;

const epilog = `  tercet rebuild s3://bucket/backups --s3-endpoint https://s3.example --url http://10.0.0.1:5984

docs/operating/lost-cluster.md says more.`;

/** @returns the exit code @throws OptionsError */
export function runRebuildCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet rebuild TARGET [flags]', description, rebuildFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: rebuildFlags, operands: ['TARGET'], help }, (command) =>
    rebuild(command).catch((error: unknown) => {
      if (!(error instanceof ObjectStoreError || error instanceof NodeAdminRequestError)) throw error;
      command.progress.print(`tercet: ${error.message}`);
      return reportUnfinished(command);
    }),
  );
}

async function rebuild(command: CliCommandContext): Promise<number> {
  const { node, operands, progress, values } = command;
  const typed = operands[0]!.includes('://') ? operands[0]! : resolve(operands[0]!);
  const store = openObjectStore(typed, s3SettingsFromFlags(values, process.env), { clock: systemClock });
  if (await needsNoRebuild(node, store.location)) {
    progress.print(
      `There is nothing to rebuild: ${node.url} stores its points in ${store.location}. "tercet restore" brings one of them back.`,
    );
    return 0;
  }
  const options = { ...parseRestoreOptions(values, progress), withReplications: true, skipsDamaged: true };
  const restored = await restorePoint(typed, command, options, async (point) => {
    await beginRebuild(node, point);
    await ownBucket(node, progress);
  });
  if (restored === 'interrupted') return reportUnfinished(command);
  const code = await runBackupOnPoints({ ...command, values: new Map([...values, ['full', []]]) });
  if (code === 1) return reportUnfinished(command);
  await endRebuild(node);
  progress.print(
    `The cluster is rebuilt${restored === 'whole' ? '' : ', without the data that is named above'}. It expects points in ${store.location}, so start "tercet backup" again.`,
  );
  return restored === 'whole' ? code : restoreExitCodes.incomplete;
}

function reportUnfinished({ progress }: CliCommandContext): number {
  progress.print('The rebuild is not complete.');
  return 1;
}
