/**
 * On the leader of single-leader databases, takes the writes that only a deposed leader had, and logs them again.
 * SingleLeaderStrategy passes it these requests. A write that arrives twice changes nothing the second time.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { DocumentRevision } from '../../../storage/database/model.ts';
import { strategySwitchedError } from '../../../storage/database/write-gate.ts';
import type { CatalogStateMachine } from '../../log/catalog/catalog-state-machine.ts';
import { attachmentEditFromRaftStub } from '../../log/catalog/committed-write-applier.ts';
import { findDatabaseRaftRefByIdentity } from '../../log/catalog/feed-lineage.ts';
import type { RaftLoggedRevision } from '../../log/catalog/raft-commands.ts';
import { catalogWriteAckSettings, type RaftCommandProposer } from '../../log/writes/command-proposer.ts';
import { RecoveredRevisionJournal, type RecoveredRevisionRecord } from './recovered-revision-journal.ts';
import type { DeposedLeaderWrite, DeposedLeaderWriteResponse, RecoveredRevisionRejection } from './recovery-codec.ts';

export interface RecoveredWriteReceiverContext {
  readonly catalog: CatalogStateMachine;
  readonly databases: Databases;
  readonly log: RaftCommandProposer;
}

export class RecoveredWriteReceiver {
  readonly #context: RecoveredWriteReceiverContext;
  readonly #journal = new RecoveredRevisionJournal();

  constructor(context: RecoveredWriteReceiverContext) {
    this.#context = context;
  }

  /** @throws TercetError `not_leader` when this node does not lead */
  async take({ command, epoch, identity }: DeposedLeaderWrite): Promise<DeposedLeaderWriteResponse> {
    const { catalog, databases, log } = this.#context;
    log.requireLeading();
    const reference = findDatabaseRaftRefByIdentity(databases, catalog.names(), identity);
    const database = reference === undefined ? undefined : catalog.database(reference);
    if (reference === undefined || database === undefined) return { kind: 'unknown_database' };
    // This node may not write such a database. The deposed leader takes another way once it has heard of the switch.
    if (!catalog.logsContentOf(database.name)) throw strategySwitchedError();
    const done = log.expedite();
    try {
      if (command.kind === 'write')
        return { kind: 'taken', except: await this.#join(database, epoch, command.revisions) };
      const { applied } = await log.propose([{ ...command, database: reference }], catalogWriteAckSettings, {});
      // A write that names a content is checked against applied state. The chunks are applied before this record.
      if (command.kind === 'blob') await applied;
      return { kind: 'taken', except: [] };
    } finally {
      done();
    }
  }

  /** Adds revisions, each of another document. Returns those that cannot be taken. */
  async #join(
    database: Database,
    epoch: number,
    revisions: readonly RaftLoggedRevision[],
  ): Promise<readonly RecoveredRevisionRejection[]> {
    const keptBy = new Map<string, RevisionId>();
    const arrivals = revisions.map((revision) => ({
      ...revision,
      attachments: revision.attachments.map(attachmentEditFromRaftStub),
    }));
    const failures = await database.insert(arrivals, {
      isMoved: true,
      onOvertaken: (overtaken) => keptBy.set(overtaken.id, overtaken.keptBy),
    });
    const reasons = new Map(
      failures.flatMap((one) => (one.kind === 'failed' ? [[one.id, one.error.reason] as const] : [])),
    );
    const taken = revisions.filter(({ id }) => !reasons.has(id));
    await this.#journal.add(database, epoch, taken, ({ id, revision }): RecoveredRevisionRecord => {
      const tombstone = keptBy.get(id) ?? tombstoneOf(database, id, revision);
      return { id, rev: revision, ...(tombstone !== undefined && { kept_by: tombstone }) };
    });
    return revisions.flatMap(({ attachments, id }) => {
      const reason = reasons.get(id);
      if (reason === undefined) return [];
      const contents = new Set(attachments.map(({ blob }) => blob));
      return [{ id, reason, missing: [...contents].filter((blob) => !database.blobs.willBeNamed(blob)) }];
    });
  }
}

/** The tombstone of a revision that came back in an earlier attempt, which ended before the revision was in the journal. */
function tombstoneOf(database: Database, id: string, revision: string): string | undefined {
  const leaves = database.readOpenRevisions(id, 'all', { path: true });
  const isChild = ({ deleted, path }: DocumentRevision) =>
    deleted && path !== undefined && `${path.start - 1}-${path.ids[1]}` === revision;
  return leaves.flatMap((leaf) => (leaf.kind === 'found' && isChild(leaf.document) ? leaf.document.revision : []))[0];
}
