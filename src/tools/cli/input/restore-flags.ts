/** The flags of the CLI command `tercet restore`, and the checks of their combinations. */

import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { OptionsError } from '../../../core/config/config.ts';
import { detectUtf16ByBom } from '../../../core/document/charsets.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { isSystemDatabase, validateDatabaseName } from '../../../storage/database/databases.ts';
import type { RestoreOptions } from '../../backup/restore/options.ts';
import { RestoreRightsReport } from '../../backup/restore/rights-report.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import { nodeConnectionFlags } from './connection-flags.ts';
import type { CliFlagTable, CliFlagValues } from './flags.ts';
import { s3Flags } from './s3-flags.ts';

export const restoreFlags = {
  at: {
    value: 'TIME',
    help: 'The last point at or before this time: 2027-01-05T09:30Z, "2027-01-05 18:30+09:00",\n14:02 (local time) or "10m ago". Default: the last point.',
  },
  database: { value: 'NAME', help: 'Only this database.' },
  as: { value: 'NAME', help: 'With --database: put it into the database of this name.' },
  document: {
    value: 'ID',
    help: 'With --database: only this document, also if it was deleted since. May be repeated.',
    repeatable: true,
  },
  documents: { value: 'FILE', help: 'Like --document, for a file with one id on each line.' },
  overwrite: {
    help: 'Set documents back by new revisions, which devices follow. Without --document, also delete those that were\nmade since. Rights, settings, accounts and templates stay.',
  },
  'other-cluster': { help: 'With --overwrite: accept the backup of another cluster.' },
  replace: {
    help: 'With --database: set its documents and settings back to the backup. Its rights stay, and no device drops a newer document.',
  },
  revive: { help: 'Bring back documents that were deleted since. With --overwrite: purged ones and accounts too.' },
  'fast-forward': {
    help: "Give the backup's later edits and deletions also to documents that were perhaps written anew.",
  },
  'join-accounts': { help: "Accept people who have signed up anew under the backup's names. They may get that data." },
  replications: { help: 'Also the documents of _replicator, whose replications this cluster then runs too.' },
  attachments: {
    value: 'LOCATION',
    help: "With points: read attachments from this copy of the nodes' bucket, a directory or s3://bucket/prefix.",
  },
  'skip-damaged': {
    help: 'Go on without the documents whose body or attachment is damaged in the backup, and exit with 1.\nWith --replace, also go on without attachments that the bucket has lost.',
  },
  'dry-run': { help: 'Say what would change, and write nothing.' },
  abandon: {
    help: 'Without SOURCE: give up unfinished restores, or that into --database. The documents restored so far stay, and users may use them.\nWhile accounts are missing, only --database _users opens sign-up.',
  },
  ...s3Flags,
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

/** Gives the options for a file. A restore from points adds its own. @throws OptionsError */
export function parseRestoreOptions(values: CliFlagValues, progress: CliProgressReporter): RestoreOptions {
  const [database, as] = [values.get('database')?.[0], values.get('as')?.[0]];
  const [overwrites, replaces] = [values.has('overwrite'), values.has('replace')];
  if (as !== undefined && database === undefined)
    throw new OptionsError('--as needs --database: name the database that gets the new name.');
  if (as !== undefined) checkNewName(as);
  const choice = ['document', 'documents'].find((flag) => values.has(flag));
  if (choice !== undefined && database === undefined)
    throw new OptionsError(`--${choice} needs --database: name the database that had the ${choice}.`);
  const target = as ?? database;
  if (replaces && (target === undefined || choice !== undefined))
    throw new OptionsError('--replace needs --database, without --document: it replaces one whole database.');
  if (replaces && isSystemDatabase(target!))
    throw new OptionsError(
      `--replace does not delete ${target}, which the cluster needs: use --revive, or --document.`,
    );
  if (replaces && overwrites)
    throw new OptionsError(
      '--overwrite writes new revisions, and --replace deletes the database first: give one of them.',
    );
  if (overwrites && choice === undefined && target === '_users')
    throw new OptionsError(
      '--overwrite of all of _users would bring back old passwords and delete new accounts: name each account with --document, or bring deleted ones back with --revive.',
    );
  if (values.has('other-cluster') && !overwrites) throw new OptionsError('--other-cluster needs --overwrite.');
  const ids =
    choice && new Set([...(values.get('document') ?? []), ...(values.get('documents') ?? []).flatMap(readIds)]);
  return {
    database,
    as,
    ids: ids || undefined,
    revives: values.has('revive') || choice !== undefined,
    overwrites,
    replaces,
    fastForwards: values.has('fast-forward'),
    rightsReport: new RestoreRightsReport(),
    withReplications: values.has('replications'),
    acceptsOtherCluster: values.has('other-cluster'),
    joinsAccounts: values.has('join-accounts'),
    refusesMerge: false,
    skipsDamaged: values.has('skip-damaged'),
    isDryRun: values.has('dry-run'),
    run: undefined,
    undoAdvice:
      'A file has no point of the present state, so only a backup from just before this overwrite can undo it.',
    progress,
  };
}

/**
 * The flags with which a second overwrite reaches the same cluster, store and documents, from any working directory. They have no
 * password. @param nodeUrl replaces `--url`, which may have one
 */
export function flagsOfUndoCommand(values: CliFlagValues, nodeUrl: string): readonly string[] {
  const repeat = (flag: string, form = (value: string) => value) =>
    (values.get(flag) ?? []).flatMap((value) =>
      // As a word of its own, such a value would be taken for a flag.
      form(value).startsWith('--') ? `--${flag}=${value}` : [`--${flag}`, form(value)],
    );
  return [
    ...(values.has('replications') ? ['--replications'] : []),
    ...['document', 's3-region', 's3-addressing'].flatMap((flag) => repeat(flag)),
    ...repeat('s3-endpoint', (url) => url.replace(/\/\/.*@/, '//')),
    ...['documents', 's3-credentials-file', 'tls-ca'].flatMap((flag) => repeat(flag, resolve)),
    ...repeat('attachments', (location) => (location.startsWith('s3://') ? location : resolve(location))),
    ...['--url', nodeUrl],
  ];
}

function readIds(path: string): readonly string[] {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (cause) {
    throw new OptionsError(`--documents: cannot read ${path}: ${(cause as Error).message}.`);
  }
  const lines = new TextDecoder(detectUtf16ByBom(bytes)).decode(bytes).split(/\r?\n/);
  const ids = lines.filter((line) => line !== '');
  if (ids.length === 0) throw new OptionsError(`--documents: ${path} has no ids.`);
  return ids;
}

/** A restore into a database that cannot exist would stay unfinished. */
function checkNewName(name: string): void {
  try {
    validateDatabaseName(name);
  } catch (error) {
    throw error instanceof TercetError ? new OptionsError(`--as: ${error.reason}`) : error;
  }
}
