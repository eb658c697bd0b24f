/**
 * Lists the revisions that were recovered from a deposed leader in local documents, where users can look them up.
 * RecoveredWriteReceiver writes them on the present leader. `kept_by` names the tombstone that keeps an overtaken revision.
 *
 *     _local/recovered-epoch-4      the first thousand      { epoch, revisions: [{ id, rev, kept_by }, …] }
 *     _local/recovered-epoch-4-2    the next thousand       and so on
 *
 * Each batch that arrives writes one part. The earlier parts stay in memory while batches of one epoch follow each other: reading
 * all of them again for each batch would take longer and longer.
 */

import { canonicalJson } from '../../../core/document/json/canonical-json.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RaftLoggedRevision } from '../../log/catalog/raft-commands.ts';
import { mapKeyOfDocumentRevision } from './recovery.ts';

export interface RecoveredRevisionRecord {
  readonly id: string;
  readonly rev: string;
  readonly kept_by?: string;
}

const revisionsPerPart = 1_000;

interface CachedJournal {
  readonly database: Database;
  readonly epoch: number;
  /** The keys of all revisions in the journal. */
  readonly recorded: Set<string>;
  part: number;
  revision: string | undefined;
  revisions: readonly RecoveredRevisionRecord[];
}

export class RecoveredRevisionJournal {
  #cached: CachedJournal | undefined;

  /** Skips revisions that are in the journal already. */
  async add(
    database: Database,
    epoch: number,
    arrived: readonly RaftLoggedRevision[],
    recordOf: (revision: RaftLoggedRevision) => RecoveredRevisionRecord,
  ): Promise<void> {
    for (;;) {
      const known = this.#load(database, epoch);
      const newRecords = arrived
        .filter(({ id, revision }) => !known.recorded.has(mapKeyOfDocumentRevision(id, revision)))
        .map(recordOf);
      if (newRecords.length === 0) return;
      try {
        await write(known, newRecords);
        return;
      } catch (cause) {
        // The journal is read again: another leader may have written to it, or the batch of another node has arrived.
        this.#cached = undefined;
        if (!(cause instanceof TercetError) || cause.code !== 'conflict') throw cause;
      }
    }
  }

  #load(database: Database, epoch: number): CachedJournal {
    const cached = this.#cached;
    if (cached?.database === database && cached.epoch === epoch) return cached;
    const read: CachedJournal = { database, epoch, recorded: new Set(), part: 1, revision: undefined, revisions: [] };
    for (let part = 1; ; part += 1) {
      const present = database.readLocal(nameOfPart(epoch, part));
      if (present === undefined) break;
      const { revisions = [] } = JSON.parse(Buffer.from(present.body).toString()) as Partial<CachedJournal>;
      Object.assign(read, { part, revision: present.revision, revisions });
      for (const { id, rev } of revisions) read.recorded.add(mapKeyOfDocumentRevision(id, rev));
    }
    this.#cached = read;
    return read;
  }
}

async function write(known: CachedJournal, newRecords: readonly RecoveredRevisionRecord[]): Promise<void> {
  const { database, epoch } = known;
  const isFull = known.revisions.length >= revisionsPerPart;
  const part = isFull ? known.part + 1 : known.part;
  const revisions = isFull ? newRecords : [...known.revisions, ...newRecords];
  const body = Buffer.from(canonicalJson({ epoch, revisions }, 8));
  const base = isFull ? undefined : known.revision;
  const { revision } = await database.writeLocal(nameOfPart(epoch, part), base, body);
  Object.assign(known, { part, revision, revisions });
  for (const { id, rev } of newRecords) known.recorded.add(mapKeyOfDocumentRevision(id, rev));
}

function nameOfPart(epoch: number, part: number): string {
  return part === 1 ? `_local/recovered-epoch-${epoch}` : `_local/recovered-epoch-${epoch}-${part}`;
}
