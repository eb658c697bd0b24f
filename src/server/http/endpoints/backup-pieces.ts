/** Writes the piece of one database into the answer of `POST /_backup/changes` (backup-changes.ts). */

import type { DueDatabase } from '../../../storage/database/backup/capture-sessions.ts';
import { readChangedDocuments, readChangedLocalDocuments } from '../../../storage/database/backup/changed-documents.ts';
import { allLocalsLine, type BackupChangesEntry } from '../../../storage/database/backup/changes-protocol.ts';
import {
  type CapturedReplica,
  digestDamagedKeys,
  type PiecePlan,
  pieceEpochOf,
  planPiece,
} from '../../../storage/database/backup/piece-plan.ts';
import { formatPiecePosition, type PiecePosition } from '../../../storage/database/backup/piece-position.ts';
import type { Database } from '../../../storage/database/database.ts';
import { readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import type { StoreReader } from '../../../storage/store/store.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { type BackupContent, type BackupLineWriter, writeBackupDatabase } from './backup-lines.ts';
import { type BackupSnapshot, recordLoss, takeBackupSnapshot } from './backup-snapshots.ts';

export interface PieceSource {
  readonly backup: BackupSnapshot;
  readonly replica: CapturedReplica;
  readonly origin: Pick<PiecePosition, 'applied' | 'node'>;
  /** Reading finds more damage. */
  readonly damageNow: () => string;
}

interface SourceOptions extends Pick<DueDatabase, 'unlistedIds'> {
  readonly store: StoreReader;
  /** How far this node has applied the cluster's log. */
  readonly applied: number;
  readonly unfinishedRestores: ReadonlySet<string>;
}

/** Must be called in the tick of the event loop in which the snapshot of the store was taken. */
export function takePieceSource(
  exchange: HttpExchange,
  database: Database,
  { applied, store, unfinishedRestores, unlistedIds }: SourceOptions,
): PieceSource {
  const { databases, node } = exchange.services;
  const { reference, region } = databases.replication(database.name);
  const backup = takeBackupSnapshot(exchange, database, store, unfinishedRestores);
  const { records } = backup.snapshot;
  const damageNow = () => digestDamagedKeys(databases.store, records);
  const replica = {
    database,
    records,
    isOfRegion: region !== undefined,
    counters: database.counters,
    epoch: pieceEpochOf(database),
    settings: [backup.settings, ...backup.lacks],
    unlistedIds,
    damage: damageNow(),
  };
  return { backup, replica, origin: { node: node.name, applied: reference === undefined ? null : applied }, damageNow };
}

/** @returns the position after the piece; undefined when there is none */
export async function writePieceUnlessUnchanged(
  lines: BackupLineWriter,
  source: PieceSource,
  position: PiecePosition | undefined,
): Promise<string | undefined> {
  const { backup, origin, replica } = source;
  const { name } = replica.database;
  const plan = await planPiece(replica, position);
  if (plan.state.damage !== '') backup.lacks.push(`data of ${name} that the disk has damaged`);
  if (plan.kind === 'unchanged') {
    for (const lacks of backup.lacks) lines.json({ lacks, database: name } satisfies BackupChangesEntry);
    return undefined;
  }
  const knownGaps = backup.lacks.length;
  lines.json({ piece: name, extent: plan.kind } satisfies BackupChangesEntry);
  const { documents, localDocuments } = backup.snapshot;
  const content =
    plan.kind === 'changes'
      ? changedContentOf(lines, source, plan)
      : { purgePages: backup.purgePages, documents, localDocuments };
  let { bucketBlob } = plan.state;
  const bucketContentOf = (blob: string) => {
    // A damaged record is named when its bytes are read, after the lines of its leaf.
    const found = readUnlessDamaged(() => backup.snapshot.bucketContentOf(blob));
    if (found !== undefined) bucketBlob = blob;
    return found;
  };
  await writeBackupDatabase(lines, backup, { ...content, bucketContentOf });
  // Damage that the store does not list equals no later digest, so the next piece is whole.
  const damage = backup.lacks.length > knownGaps ? source.damageNow() || 'unlisted' : plan.state.damage;
  const next = formatPiecePosition({ ...origin, ...plan.state, damage, bucketBlob });
  lines.json({ position: next });
  return next;
}

function changedContentOf(
  lines: BackupLineWriter,
  { backup, replica: { database, records } }: PieceSource,
  { after, localIds, unlistedDocumentIds }: Extract<PiecePlan, { readonly kind: 'changes' }>,
): BackupContent {
  const onLost = recordLoss(backup.lacks, `data of ${database.name}`);
  async function* localDocuments() {
    if (localIds === 'all') {
      lines.json(JSON.parse(allLocalsLine));
      yield* backup.snapshot.localDocuments;
    } else for (const document of readChangedLocalDocuments(records, database.name, localIds)) yield [document];
  }
  return {
    purgePages: [],
    documents: readChangedDocuments(records, { after, unlistedIds: unlistedDocumentIds, onLost }),
    localDocuments: localDocuments(),
  };
}
