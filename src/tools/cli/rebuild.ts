/** The CLI command `tercet rebuild TARGET`, run by main.ts: makes empty nodes the successor of a lost cluster. */

import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { OptionsError } from '../../core/config/config.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { ObjectStoreError } from '../../storage/objects/object-store.ts';
import { openObjectStore } from '../../storage/objects/open-object-store.ts';
import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import type { FoundPoint } from '../backup/points/find-point.ts';
import { refuseEmptyLastPoint } from '../backup/rebuild/hidden-points.ts';
import {
  type PointAccounts,
  refuseLateAccounts,
  refuseNameClashes,
  takeAccountsBack,
} from '../backup/rebuild/name-clashes.ts';
import {
  expectPoints,
  hasRestoredFrom,
  needsNoRebuild,
  ownBucket,
  type RebuildMarker,
  readRebuildMarker,
  writeRebuildMarker,
} from '../backup/rebuild/rebuild-steps.ts';
import { RestoreJournal } from '../backup/restore/journal.ts';
import type { RestoreRightsReport } from '../backup/restore/rights-report.ts';
import { formatNameList } from '../reporting/counts.ts';
import { runBackupOnPoints } from './backup-points.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, formatCommandHelp } from './input/flags.ts';
import { parseRestoreOptions, restoreFlags } from './input/restore-flags.ts';
import { parseRestoreTime } from './input/restore-time.ts';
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
and stores a full point in TARGET. The old nodes must be gone for good, and apps must be off. After an interruption, run it again.

Exits with 0 when all is back, with 3 when it has named what is lost or differs from the point, with 1 when a node or the
store fails, and with 2 for a wrong command, a damaged point, or a cluster that has accounts or databases of the point already.`;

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
  const earlier = await readRebuildMarker(node);
  const typedAt = values.get('at')?.[0];
  // The last point and "10m ago" have moved since an interrupted run.
  const goesOn =
    earlier?.target === store.location && earlier.phase !== 'ended' && [undefined, earlier.at].includes(typedAt);
  const at = goesOn ? earlier.point : typedAt;
  const atMs = at === undefined ? undefined : parseRestoreTime(at, Date.now()).atMs;
  if (await needsNoRebuild(node, store, { atMs, marker: earlier })) {
    progress.print(
      `There is nothing to rebuild: ${node.url} stores its points in ${store.location}. "tercet restore" brings one of them back.`,
    );
    return 0;
  }
  let prepared!: PreparedRebuild;
  const differences: string[] = [];
  const options = {
    ...parseRestoreOptions(values, progress),
    withReplications: true,
    skipsDamaged: true,
    // The rebuild has a stricter check, which no flag lifts.
    joinsAccounts: true,
    beforeWriting: async () => {
      await writeRebuildMarker(node, { ...prepared.marker, phase: 'restoring' });
      await refuseLateAccounts(node, prepared.accounts);
    },
    onOtherSettings: (name: string, difference: string) =>
      differences.push(`${name} lacks the settings of the point: ${difference}. "tercet switch" changes them.`),
  };
  const ofPoint = at === undefined ? command : { ...command, values: new Map([...values, ['at', [at]]]) };
  const restored = await restorePoint(typed, ofPoint, options, async (point) => {
    if (at === undefined) await refuseEmptyLastPoint(point);
    prepared = await prepare(command, point, { at: goesOn ? earlier.at : at, earlier });
  });
  if (restored === 'interrupted') return reportUnfinished(command);
  differences.push(...formatOtherRights(options.rightsReport), ...(await takeAccountsBack(node, prepared.accounts)));
  for (const sentence of differences) progress.print(sentence);
  progress.print('The restore has ended. A full point of the new cluster follows.');
  const code = await runBackupOnPoints({ ...command, values: new Map([...values, ['full', []]]) });
  if (code === 1) return reportUnfinished(command);
  await writeRebuildMarker(node, { ...prepared.marker, phase: 'ended' });
  const limits = [
    restored === 'whole' ? '' : ', without the data that is named above',
    differences.length === 0 ? '' : ', but differs from the point as named above',
  ].join('');
  if (code !== 0) progress.print('The new point is incomplete. The next one mends that when all nodes answer.');
  progress.print('If you have erased documents or accounts after the point, they are back: erase them again.');
  progress.print(
    `The cluster is rebuilt${limits}. It expects points in ${store.location}, so start "tercet backup" again.`,
  );
  return limits === '' ? code : restoreExitCodes.incomplete;
}

interface PreparedRebuild {
  readonly marker: RebuildMarker;
  readonly accounts: PointAccounts;
}

/** @throws OptionsError before it has changed anything */
async function prepare(
  { node, progress }: CliCommandContext,
  point: FoundPoint,
  { at, earlier }: { readonly at: string | undefined; readonly earlier: RebuildMarker | undefined },
): Promise<PreparedRebuild> {
  const target = point.archive.store.location;
  const isResumed = earlier?.phase === 'restoring';
  if (isResumed && (earlier.target !== target || earlier.point !== point.at))
    throw new OptionsError(
      `An interrupted rebuild has restored a part of the point of ${earlier.point} in ${earlier.target}. Go on with that target, without --at. For another point, start the nodes again with empty directories.`,
    );
  const hasRestoredDatabases = isResumed || (earlier?.phase !== 'ended' && (await hasRestoredFrom(node, point)));
  const accounts = await refuseNameClashes(node, point, { hasRestoredDatabases, progress });
  const marker: RebuildMarker = { phase: isResumed ? 'restoring' : 'prepared', target, point: point.at, at };
  if (accounts.size > 0) await (await RestoreJournal.read(node)).closeSignUp();
  await writeRebuildMarker(node, marker);
  await expectPoints(node, point);
  await ownBucket(node, progress);
  return { marker, accounts };
}

function formatOtherRights({ databases }: RestoreRightsReport): readonly string[] {
  const names = databases.flatMap((each) =>
    each.kind === 'kept' && !isDeepStrictEqual(each.now, each.backedUp) ? each.database : [],
  );
  return names.length === 0 ? [] : [`These databases lack the rights of the point: ${formatNameList(names.sort())}.`];
}

function reportUnfinished({ progress }: CliCommandContext): number {
  progress.print('The rebuild is not complete.');
  return 1;
}
