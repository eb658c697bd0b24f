/** Reads a whole backup once, and gathers the facts by which preconditions.ts allows or refuses a restore. It asks no node. */

import { userDocumentIdPrefix } from '../../../server/access/user-documents.ts';
import { perUserDatabaseTemplateName } from '../../../server/sharing/shared-database-names.ts';
import { templatesDatabaseName } from '../../../storage/database/databases.ts';
import { formatCount } from '../../reporting/counts.ts';
import { type RereadableBackupFile, readBackupFileLines } from '../format/backup-file.ts';
import { BackupDamageFinder } from '../format/damage-finder.ts';
import { BackupMissingDataTracker } from '../format/gap-tracker.ts';
import type { BackupAttachmentMetadata } from '../format/line-contents.ts';
import {
  type BackupDatabaseHeader,
  type BackupHeader,
  type BackupReplicationSettings,
  parseBackupLine,
} from '../format/lines.ts';
import { type BackupAccountLeaf, ErasedUserDatabaseFinder } from './erased-users.ts';
import type { RestoreOptions } from './options.ts';
import type { CheckedBackup } from './target-survey.ts';

interface Findings {
  readonly names: string[];
  readonly erased: ErasedUserDatabaseFinder;
  readonly accounts: Map<string, readonly [string, string]>;
  /** The databases that have the setting `fields`, or hold a template with it. */
  readonly withFieldRules: Set<string>;
  /** Whether the template of the users' databases has a validation function. */
  hasUserFunction: boolean;
  /** The database that `--database` names. */
  chosen?: BackupDatabaseHeader;
  /** The wanted ids for which the chosen database has no live leaf. */
  readonly unseen: Set<string>;
  /** The first wanted document with an open conflict. Only a copy under another name is searched to its end. */
  conflictId?: string;
  lastLiveId?: string;
  readonly lostAttachments: CheckedBackup['lostAttachments'][number][];
}

export type BackupSurvey = Readonly<Findings> & Pick<CheckedBackup, 'damage' | 'gaps' | 'header'>;

interface Leaf extends BackupAccountLeaf {
  readonly _revisions: { readonly start: number; readonly ids: readonly string[] };
  readonly validate_doc_update?: unknown;
  readonly replication?: BackupReplicationSettings;
}

export async function surveyBackup(file: RereadableBackupFile, options: RestoreOptions): Promise<BackupSurvey> {
  const { as, database, ids, progress } = options;
  const found: Findings = {
    names: [],
    erased: new ErasedUserDatabaseFinder(),
    accounts: new Map(),
    withFieldRules: new Set(),
    hasUserFunction: false,
    unseen: new Set(ids),
    lostAttachments: [],
  };
  const gaps = new BackupMissingDataTracker();
  const finder = new BackupDamageFinder();
  let header: BackupHeader | undefined;
  let documents = 0;
  let attachments: readonly BackupAttachmentMetadata[] = [];
  for await (const line of readBackupFileLines(file)) {
    gaps.addLine(line);
    if (line.kind === 'header') header ??= parseBackupLine<BackupHeader>(line);
    if (line.kind === 'database') addDatabase(found, parseBackupLine<BackupDatabaseHeader>(line), options);
    const current = found.names.at(-1) ?? '';
    const content = finder.addLine(line, current);
    if (content.kind === 'attachments') ({ attachments } = content.metadata);
    if (content.kind !== 'doc') continue;
    for (const { lost, name } of attachments) {
      if (lost === undefined) continue;
      const description = `The attachment ${JSON.stringify(name)} of the document ${JSON.stringify(content.leaf.id)} of ${current} is lost: ${lost}`;
      found.lostAttachments.push({ database: current, description });
    }
    attachments = [];
    if (current === '_users') addAccount(found, JSON.parse(content.leaf.text) as Leaf);
    if (current === templatesDatabaseName) addTemplate(found, JSON.parse(content.leaf.text) as Leaf);
    if (current === database && (found.unseen.size > 0 || as !== undefined))
      addChosenLeaf(found, JSON.parse(content.leaf.text) as Leaf, options);
    documents += 1;
    if (documents % 10_000 === 0) progress.show(`Checking the backup: ${formatCount(documents)} documents`);
  }
  return { ...found, header: header!, gaps, damage: finder.end() };
}

function addDatabase(
  found: Findings,
  settings: BackupDatabaseHeader,
  { database, rightsReport }: RestoreOptions,
): void {
  const { database: name, replication, security } = settings;
  if (name === database) found.chosen = settings;
  found.names.push(name);
  if (replication?.fields) found.withFieldRules.add(name);
  found.erased.addDatabase(settings);
  if (security !== undefined) rightsReport.recordBackupSecurity(name, security);
}

/** A backup has the winner before the other leaves. */
function addAccount({ accounts, erased }: Findings, leaf: Leaf): void {
  const [{ _id, _rev }, { ids, start }] = [leaf, leaf._revisions];
  erased.addAccount(leaf);
  if (_id.startsWith(userDocumentIdPrefix) && !accounts.has(_id))
    accounts.set(_id, [_rev, `${start - ids.length + 1}-${ids.at(-1)}`]);
}

function addTemplate(found: Findings, { _id, replication, validate_doc_update }: Leaf): void {
  if (_id === `_design/${perUserDatabaseTemplateName}` && validate_doc_update !== undefined)
    found.hasUserFunction = true;
  if (replication?.fields) found.withFieldRules.add(templatesDatabaseName);
}

function addChosenLeaf(found: Findings, { _deleted, _id }: Leaf, { ids }: RestoreOptions): void {
  if (_deleted === true || ids?.has(_id) === false) return;
  found.unseen.delete(_id);
  // The leaves of a document follow each other.
  if (_id === found.lastLiveId) found.conflictId ??= _id;
  found.lastLiveId = _id;
}
