/** The CLI command `tercet attachments`, run by main.ts: moves, checks and sweeps the contents in a cluster's bucket. */

import { OptionsError } from '../../core/config/config.ts';
import { formatDiskSize } from '../../core/errors/format-size.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { sweepKeepMsMin } from '../../storage/objects/bucket-sweep.ts';
import { explainKeptVersions, ObjectStoreError } from '../../storage/objects/object-store.ts';
import { openObjectStore } from '../../storage/objects/open-object-store.ts';
import { AttachmentCommandBlocker, BucketAdminClient } from '../admin/attachments/bucket-admin-client.ts';
import { checkBucketContents } from '../admin/attachments/check-contents.ts';
import type { ContentVisits } from '../admin/attachments/content-visits.ts';
import { moveContents } from '../admin/attachments/move-contents.ts';
import { planBucketSweep } from '../admin/attachments/sweep-bucket.ts';
import { forgetBackupTarget } from '../backup/capture/known-targets.ts';
import { namesInRetainedPoints } from '../backup/points/retained-contents.ts';
import { formatCountWithNoun } from '../reporting/counts.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { parseDurationFlag } from './input/durations.ts';
import { type CliFlagTable, formatCommandHelp, unknownCliNameError } from './input/flags.ts';
import { s3Flags, s3SettingsFromFlags } from './input/s3-flags.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const moveFlags = {
  back: { help: 'With move: stop new uploads to the bucket, and bring all files back to the disks.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;
const sweepFlags = {
  keep: { value: 'DURATION', help: 'With sweep: how long a file must have been unnamed, such as 30d. At least 1d.' },
  'dry-run': { help: 'With sweep: only say what would happen.' },
  backups: {
    value: 'TARGET',
    help: 'With sweep: a target of "tercet backup", whose points keep their files. Repeat it for each one.',
    repeatable: true,
  },
  forget: {
    value: 'TARGET',
    help: 'With sweep: this target is gone for good, so its points keep no files.',
    repeatable: true,
  },
  ...s3Flags,
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const usage =
  'tercet attachments move [--back] | check | sweep --keep DURATION [--dry-run] [--backups TARGET]… | take-over [flags]';

const description = `Looks after the bucket that nodes were given with --attachments, while the cluster serves. Any node takes these commands,
and the nodes use their own keys for the bucket. The --s3 flags are only for --backups.

  move       Moves the files above 256 KiB from the disks into the bucket. After an interruption, run it again: it goes on.
  check      Reads every file in the bucket. It repairs missing or changed ones from other members, or names their documents.
  sweep      Deletes the files that two sweeps, --keep apart, both found in no member and no backup. Run it daily or weekly.
  take-over  Makes this cluster the owner of the bucket. Its sweeps then delete the files that only the former owner names.
             If the nodes were given another location, it then checks that all files were copied there.

Exit status: 0 done · 1 files are damaged, the work is not complete, or no answer · 2 not understood.`;

const epilog = `  tercet attachments move
  tercet attachments sweep --keep 30d --backups /var/backups/tercet`;

const actions = {
  move: { flags: moveFlags, run: move },
  check: { flags: nodeConnectionFlags, run: check },
  sweep: { flags: sweepFlags, run: sweep },
  'take-over': { flags: nodeConnectionFlags, run: takeOver },
} as const;

const runAgain = 'Run the command again when that has passed.';

/** @returns the exit code @throws OptionsError */
export async function runAttachmentsCommand([name, ...argv]: readonly string[]): Promise<number> {
  const help = formatCommandHelp(usage, description, { back: moveFlags.back, ...sweepFlags }, epilog);
  if (name === '--help' || name === '-h') return print(help.trimEnd());
  if (name === undefined) throw new OptionsError(`Name one of ${Object.keys(actions).join(', ')}; see --help.`);
  if (!Object.hasOwn(actions, name)) throw unknownCliNameError('action', `"${name}"`, Object.keys(actions));
  const { flags, run } = actions[name as keyof typeof actions];
  return runCliCommandAgainstNode(argv, { flags, help, operands: [] }, (command) =>
    run(command).catch(throwWithAdvice),
  );
}

function throwWithAdvice(error: unknown): never {
  if (!(error instanceof AttachmentCommandBlocker && error.isTransient)) throw error;
  throw new AttachmentCommandBlocker(`${error.message} ${runAgain}`, error);
}

async function move(command: CliCommandContext): Promise<number> {
  const { node, progress, values } = command;
  const isBack = values.has('back');
  const { location, moved, visits } = await moveContents(
    new BucketAdminClient(node),
    isBack ? 'disk' : 'bucket',
    progress,
  );
  const done = `Moved ${files(moved)} ${isBack ? 'back from' : 'to'} ${location}.`;
  const end = isBack
    ? 'No member needs the bucket now. Earlier points may, so sweep until it is empty, and only then start the nodes without --attachments.'
    : 'The disks give the space back within two hours.';
  return report(command, visits, { done, end });
}

async function check(command: CliCommandContext): Promise<number> {
  const { intact, location, repaired, visits } = await checkBucketContents(
    new BucketAdminClient(command.node),
    command.progress,
  );
  const repairs = repaired.contents > 0 ? ` Repaired ${files(repaired)} from other members.` : '';
  return report(command, visits, {
    done: `Found ${files(intact)} intact in ${location}.${repairs}`,
    end: 'Nothing is missing.',
  });
}

function report(
  { progress }: CliCommandContext,
  { blockers, damaged }: ContentVisits,
  { done, end }: { readonly done: string; readonly end: string },
): number {
  progress.clear();
  if (blockers.length + damaged.size === 0) return print(`${done} ${end}`);
  print([done, ...[...damaged.values()].sort()].join('\n'));
  if (damaged.size > 0)
    progress.print(
      `tercet: ${formatCountWithNoun(damaged.size, 'attachment')} cannot be read. Upload each again, delete it, or put its objects back. Or restore a backup file, and run this command again.`,
    );
  for (const message of new Set(blockers.map((blocker) => blocker.message))) progress.print(`tercet: ${message}`);
  if (blockers.length > 0)
    progress.print(
      `tercet: The work is not complete.${blockers.every(({ isTransient }) => isTransient) ? ` ${runAgain}` : ''}`,
    );
  return 1;
}

async function sweep({ node, progress, values }: CliCommandContext): Promise<number> {
  const [keep] = values.get('keep') ?? [];
  if (keep === undefined) throw new OptionsError('Say how long unnamed files stay: write --keep 30d.');
  const keepMs = parseDurationFlag('keep', keep);
  if (keepMs < sweepKeepMsMin)
    throw new OptionsError('--keep must be at least 1d: a file may be on its way into a document or a backup.');
  const s3 = s3SettingsFromFlags(values, process.env);
  const stores = (values.get('backups') ?? []).map((target) => openObjectStore(target, s3, { clock: systemClock }));
  const forgotten = values.get('forget') ?? [];
  const plan = await planBucketSweep(new BucketAdminClient(node), {
    keepMs,
    progress,
    namesOfBackups: (state) => namesInRetainedPoints(node, { stores, forgotten }, state),
  }).catch((error: unknown) => {
    if (!(error instanceof AttachmentCommandBlocker || error instanceof ObjectStoreError)) throw error;
    const isTransient = 'kind' in error ? error.kind === 'unavailable' : error.isTransient;
    throw new AttachmentCommandBlocker(`Nothing was deleted. ${error.message}`, { isTransient });
  });
  if (!values.has('dry-run')) for (const target of forgotten) await forgetBackupTarget(node, target);
  const done = values.has('dry-run') ? undefined : await plan.carryOut();
  const lines = [
    done === undefined
      ? `A sweep would delete ${files(plan.due)} from ${plan.location}. Nothing was changed.`
      : `Deleted ${files(done.deleted)} from ${plan.location}.`,
    `Named by members or backups: ${files(plan.named)}.`,
  ];
  if (plan.waiting.contents > 0)
    lines.push(`Unnamed: ${files(plan.waiting)}, due from ${new Date(plan.nextDueAtMs).toISOString()} on.`);
  if (done?.isKept) lines.push(explainKeptVersions(plan.location));
  progress.clear();
  return print(lines.join('\n'));
}

async function takeOver(command: CliCommandContext): Promise<number> {
  const { former, location } = await new BucketAdminClient(command.node).takeOver();
  print(`This cluster owns ${location} now. A former owner stops writing there within a minute.`);
  if (former === location) return 0;
  const code = await check(command);
  if (code !== 0)
    command.progress.print(
      `tercet: Keep ${former}. Copy its objects to ${location} until "tercet attachments check" passes.`,
    );
  return code;
}

function files({ bytes, contents }: { readonly contents: number; readonly bytes: number }): string {
  return `${formatCountWithNoun(contents, 'file')} (${formatDiskSize(bytes)})`;
}

function print(text: string): number {
  process.stdout.write(`${text}\n`);
  return 0;
}
