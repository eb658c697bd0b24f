/**
 * On a deposed leader, sends the writes that only it had to the present leader. SingleLeaderStrategy calls it with the entries
 * that the Raft group truncated from this node's log.
 *
 *     a batch ─► taken
 *             ─► a content is missing there ─► the content ─► the batch's rest again
 *             ─► cannot be taken            ─► stays on this node, in NAME-local-…, and the log says which document
 *             ─► the database is unknown    ─► the same, if it is one that only this side created; else the group dropped it
 *             ─► it has another strategy    ─► a replica on this node, which moves into the database as after any missed switch
 *
 * If no leader can be asked, all writes are offered again later. No other failure holds up the batches that follow.
 */

import type { Logger } from '../../../core/runtime/logger.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { KeyValueStore } from '../../../storage/store/store.ts';
import type { CatalogStateMachine } from '../../log/catalog/catalog-state-machine.ts';
import { type AttachmentLogCommand, attachmentEditFromRaftStub } from '../../log/catalog/committed-write-applier.ts';
import { type DatabaseNameAndIdentity, findLogDivergenceRecord } from '../../log/catalog/diverged-log.ts';
import { findDatabaseRaftRefByIdentity } from '../../log/catalog/feed-lineage.ts';
import { nodeLocalDatabaseNameOf } from '../../log/catalog/node-local-databases.ts';
import type { RaftLoggedRevision } from '../../log/catalog/raft-commands.ts';
import { clusterWideDatabaseIdentityOf } from '../../log/catalog/replication-choice.ts';
import type { CommittedLogEntry } from '../../log/group/raft-group.ts';
import { RecoveredWriteAttachmentFinder } from './attachment-finder.ts';
import { selectRevisionsToRecover } from './recovery.ts';
import type { DeposedLeaderWrite, DeposedLeaderWriteResponse, RecoveredRevisionRejection } from './recovery-codec.ts';

export interface DeposedLeaderWriteRecoveryContext {
  readonly catalog: CatalogStateMachine;
  readonly databases: Databases;
  readonly store: KeyValueStore;
  readonly log: Logger;
  /** Asks the present leader, wherever it is. @throws when there is none, or it does not answer */
  readonly sendToLeader: (write: DeposedLeaderWrite) => Promise<DeposedLeaderWriteResponse>;
}

/** The number of attachment chunks that are sent together, and share an fsync. */
const chunksAtOnce = 8;

/** @param lineage see {@link selectRevisionsToRecover} */
export async function recoverDeposedLeaderWrites(
  context: DeposedLeaderWriteRecoveryContext,
  entries: readonly CommittedLogEntry[],
  { epoch, lineage }: { readonly epoch: number; readonly lineage: number | undefined },
): Promise<void> {
  const { catalog, databases, log, store } = context;
  // The snapshot with which the entries left the log may still be replacing the data here. This waits until that is done.
  await catalog.log.runExclusive(async () => undefined);
  const diverged = findLogDivergenceRecord(store, epoch);
  const common = diverged?.through.term === epoch ? diverged.through.index : 0;
  const own = entries.filter(({ index }) => index > common);
  const present = () =>
    [...catalog.names()].flatMap(([reference, name]) => {
      const all = [
        { reference, identity: clusterWideDatabaseIdentityOf(databases, name) },
        ...(databases.replication(name).past ?? []),
      ];
      return all.map((each) => [each.reference, { name, identity: each.identity }] as const);
    });
  const known = new Map<number, DatabaseNameAndIdentity>(diverged?.databases ?? present());
  const contents = new RecoveredWriteAttachmentFinder(entries);
  const sum = { brought: 0, keptHere: 0 };
  for (const { database, revisions, staysHere } of selectRevisionsToRecover(own, epoch, lineage)) {
    const target = known.get(database);
    // The group has dropped this database since.
    if (target === undefined) continue;
    const batch = new RecoveryBatch(context, { epoch, target, contents });
    const { brought, keptHere } = await (staysHere ? batch.keepHere(revisions) : batch.recover(revisions));
    sum.brought += brought;
    sum.keptHere += keptHere;
  }
  log.warn({ epoch, ...sum }, 'the part of an epoch that only this node had was handed back');
}

interface BatchOptions {
  readonly epoch: number;
  readonly target: DatabaseNameAndIdentity;
  readonly contents: RecoveredWriteAttachmentFinder;
}

interface Counts {
  readonly brought: number;
  readonly keptHere: number;
}

class RecoveryBatch {
  readonly #context: DeposedLeaderWriteRecoveryContext;
  readonly #options: BatchOptions;

  constructor(context: DeposedLeaderWriteRecoveryContext, options: BatchOptions) {
    this.#context = context;
    this.#options = options;
  }

  async recover(revisions: readonly RaftLoggedRevision[]): Promise<Counts> {
    const replica = this.#replica();
    const isSwitched = replica !== undefined && !this.#context.catalog.logsContentOf(replica.name);
    const except = await (isSwitched ? this.#moveIn(replica.name, revisions) : this.#offer(revisions));
    if (except === 'unknown_database') {
      const nodeLocal = this.#nodeLocal();
      if (nodeLocal !== undefined) await this.#keep(nodeLocal, revisions);
      return { brought: 0, keptHere: nodeLocal === undefined ? 0 : revisions.length };
    }
    for (const { id, reason } of except) {
      const nodeLocal = this.#nodeLocal() ?? (await this.#context.databases.create(this.#nodeLocalName));
      const rejected = revisions.filter((revision) => revision.id === id);
      await this.#keep(nodeLocal, rejected);
      this.#context.log.error(
        { database: this.#options.target.name, document: id, reason, keptIn: nodeLocal.name },
        'a late write that the group cannot take is kept on this node',
      );
    }
    return { brought: revisions.length - except.length, keptHere: except.length };
  }

  async keepHere(revisions: readonly RaftLoggedRevision[]): Promise<Counts> {
    const nodeLocal = this.#nodeLocal() ?? (await this.#context.databases.create(this.#nodeLocalName));
    await this.#keep(nodeLocal, revisions);
    this.#context.log.error(
      { database: this.#options.target.name, documents: revisions.length, keptIn: nodeLocal.name },
      'transactions that a forced membership gave up are kept on this node',
    );
    return { brought: 0, keptHere: revisions.length };
  }

  /** Offers revisions to the leader. Returns those that it cannot take, even with all contents that are here. */
  async #offer(
    revisions: readonly RaftLoggedRevision[],
  ): Promise<readonly RecoveredRevisionRejection[] | 'unknown_database'> {
    const write = (some: readonly RaftLoggedRevision[]) => this.#send({ kind: 'write', database: 0, revisions: some });
    const response = await write(revisions);
    if (response.kind === 'unknown_database') return response.kind;
    const incomplete = new Set(response.except.flatMap(({ id, missing }) => (missing.length > 0 ? [id] : [])));
    if (incomplete.size === 0) return response.except;
    for (const blob of new Set(response.except.flatMap(({ missing }) => missing))) await this.#sendAttachment(blob);
    const again = await write(revisions.filter(({ id }) => incomplete.has(id)));
    if (again.kind === 'unknown_database') return again.kind;
    return [...response.except.filter(({ id }) => !incomplete.has(id)), ...again.except];
  }

  /** Lets revisions move into a database that has no single leader any more. Returns those whose attachments are not here. */
  async #moveIn(
    into: string,
    revisions: readonly RaftLoggedRevision[],
  ): Promise<readonly RecoveredRevisionRejection[]> {
    const { databases } = this.#context;
    const isHere = ({ blob }: { readonly blob: string }) => {
      const [part] = this.#contentOf(blob);
      return part !== undefined;
    };
    const complete = revisions.filter(({ attachments }) => attachments.every(isHere));
    // A replica that moves in is deleted at the end of its feed, so it gets its revisions first.
    const name = `${this.#nodeLocalName}-late`;
    await this.#keep(databases.has(name) ? databases.get(name) : await databases.create(name), complete);
    const { identity } = this.#options.target;
    const moving = { strategy: 'multi-leader', movesInto: into, movesIntoIdentity: identity } as const;
    await databases.setAside(name, nodeLocalDatabaseNameOf(into, databases.get(name).incarnation), moving);
    const reason = 'The content of an attachment is not here.';
    return revisions.flatMap((each) => (complete.includes(each) ? [] : { id: each.id, reason, missing: [] }));
  }

  #send(command: DeposedLeaderWrite['command']): Promise<DeposedLeaderWriteResponse> {
    const { epoch, target } = this.#options;
    return this.#context.sendToLeader({ epoch, identity: target.identity, command });
  }

  async #sendAttachment(blob: string): Promise<void> {
    const send = (parts: readonly AttachmentLogCommand[]) => Promise.all(parts.map((part) => this.#send(part)));
    let chunks: AttachmentLogCommand[] = [];
    for (const part of this.#contentOf(blob)) {
      if (part.kind === 'blob' || chunks.length >= chunksAtOnce) {
        await send(chunks);
        chunks = [];
      }
      chunks.push(part);
    }
    await send(chunks);
  }

  #contentOf(blob: string): Iterable<AttachmentLogCommand> {
    const databases = [this.#replica(), this.#nodeLocal()].filter((database) => database !== undefined);
    return this.#options.contents.partsOf(blob, databases);
  }

  #replica(): Database | undefined {
    const { catalog, databases } = this.#context;
    const reference = findDatabaseRaftRefByIdentity(databases, catalog.names(), this.#options.target.identity);
    return reference === undefined ? undefined : catalog.database(reference);
  }

  get #nodeLocalName(): string {
    const { identity, name } = this.#options.target;
    return nodeLocalDatabaseNameOf(name, identity);
  }

  #nodeLocal(): Database | undefined {
    const { databases } = this.#context;
    return databases.has(this.#nodeLocalName) ? databases.get(this.#nodeLocalName) : undefined;
  }

  /** Keeps revisions on this node, without attachments whose content is not here. */
  async #keep(nodeLocal: Database, revisions: readonly RaftLoggedRevision[]): Promise<void> {
    const { blobs } = nodeLocal;
    for (const blob of new Set(revisions.flatMap(({ attachments }) => attachments.map((stub) => stub.blob)))) {
      if (blobs.willBeNamed(blob)) continue;
      for (const part of this.#contentOf(blob)) {
        if (part.kind === 'chunk') await blobs.installChunk(part.chunkSet, part.index, part.bytes);
        else await blobs.installRecord(part, part.chunkSet);
      }
    }
    const arrivals = revisions.map((revision) => {
      const attachments = revision.attachments.filter(({ blob }) => blobs.willBeNamed(blob));
      return { ...revision, attachments: attachments.map(attachmentEditFromRaftStub) };
    });
    for (const failed of await nodeLocal.insert(arrivals)) {
      // Another try would not help, and would hold up the other writes.
      if (failed.kind === 'failed')
        this.#context.log.error(
          { err: failed.error, database: nodeLocal.name, document: failed.id },
          'a late write is lost',
        );
    }
  }
}
