/**
 * A background task of each node that restores documents which its disk damaged, one by one, from the other replicas.
 * Single-leader databases are restored as a whole; see log/damaged-replica-refetcher.ts.
 *
 *     a document of which the head or a leaf is lost ─► copies from all nodes that answer ─► one of four decisions:
 *
 *     repair    the copies replace it; revisions that only this node had are joined if their bytes are readable, or named in the log
 *     wait      a node that may have more does not answer: reading the document stays an error, and all are asked again
 *     forget    all others have forgotten the document as deleted
 *     give up   no node has it: reading it stays an error until somebody writes or purges it
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { awaitUnlessAborted } from '../../../core/runtime/timeouts.ts';
import { databaseNumberOfKey } from '../../store/keys.ts';
import type { KeyValueStore } from '../../store/store.ts';
import type { Database } from '../database.ts';
import type { Databases } from '../databases.ts';
import type { DatabaseReplicationConfig } from '../model.ts';
import {
  type DamagedDocument,
  type PeerDocumentCopies,
  type RepairCopyFetcher,
  revisionIdsWithAncestors,
} from './replica-repairer.ts';

export interface DocumentRepairOptions {
  readonly databases: Databases;
  readonly store: Pick<KeyValueStore, 'damage' | 'health'>;
  /** Undefined when this repair does not handle databases that are replicated like this. */
  readonly copiesFor: (replication: DatabaseReplicationConfig) => RepairCopyFetcher | undefined;
  /** Fetches a local document from the other nodes. Returns the nodes that did not answer. */
  readonly catchUpLocal: (database: Database, id: string) => Promise<readonly string[]>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onDefect: (error: unknown) => void;
}

const checkIntervalMs = 1_000;
/** After this many checks, documents that were given up are tried again, because another node may have them now. */
const checksPerRetry = 60;
/** The number of documents that are fetched, and held in memory, together. */
const documentsTogether = 20;

export class DocumentRepairTask extends BackgroundTask {
  readonly #options: DocumentRepairOptions;
  /** Messages that were logged already. A later try with the same result is not logged again. */
  readonly #logged = new Set<string>();
  #checks = 0;

  constructor(options: DocumentRepairOptions) {
    const { clock, onDefect } = options;
    super({ clock, run: () => this.#repair(), onFailure: onDefect, pace: { beatMs: checkIntervalMs } });
    this.#options = options;
  }

  async #repair(): Promise<void> {
    const { databases, store } = this.#options;
    this.#checks += 1;
    const { keys } = store.damage();
    if (keys.length === 0 || store.health().kind === 'read_only') return;
    const numbers = new Set(keys.map(databaseNumberOfKey));
    for (const name of databases.names()) {
      if (this.isClosed || !databases.has(name) || !numbers.has(databases.numberOf(name))) continue;
      const copiesOf = this.#options.copiesFor(databases.replication(name));
      if (copiesOf === undefined) continue;
      try {
        await this.#repairDatabase(databases.get(name), copiesOf);
      } catch (error) {
        // The database was deleted, or the disk refuses. Any other error is a defect.
        if (!(error instanceof TercetError)) throw error;
        this.#logOnce('warn', { database: name, err: error }, `${name}: the damage by the disk cannot be repaired now`);
      }
    }
  }

  async #repairDatabase(database: Database, copiesOf: RepairCopyFetcher): Promise<void> {
    const { documents: found, locals } = await database.repairer.look();
    for (const { id, isGivenUp } of found) if (isGivenUp) this.#logGivenUp(database, id);
    const mayTryAll = this.#checks % checksPerRetry === 0;
    const documents = found.filter(({ isGivenUp }) => !isGivenUp || mayTryAll);
    for (let at = 0; at < documents.length && !this.isClosed; at += documentsTogether) {
      const damaged = documents.slice(at, at + documentsTogether);
      const ids = damaged.map(({ id }) => id);
      const copies = await awaitUnlessAborted(this.signal, () => copiesOf(database, ids, this.signal));
      if (copies === undefined) return;
      for (const each of damaged) await this.#applyDecision(database, each, copies);
    }
    for (const id of locals) await this.#repairLocal(database, id);
  }

  async #applyDecision(database: Database, damaged: DamagedDocument, copies: PeerDocumentCopies): Promise<void> {
    const { id } = damaged;
    const fields = { database: database.name, document: id };
    const decision = decideDocumentRepair(damaged, copies);
    switch (decision.kind) {
      case 'repair': {
        const { missing, salvaged } = await database.repairer.mend(id, copies.revisions.get(id) ?? []);
        this.#options.log.warn(fields, 'a document that the disk damaged was fetched from another node');
        if (salvaged.length > 0)
          this.#options.log.warn(
            { ...fields, revisions: salvaged },
            'revisions of the repaired document that only this node had were kept',
          );
        if (missing.length > 0)
          this.#options.log.error(
            { ...fields, revisions: missing },
            'revisions of the repaired document that only this node had are lost',
          );
        return;
      }
      case 'forget':
        return database.repairer.forget(id, copies.forgotten.get(id) ?? []);
      case 'wait':
        return this.#logOnce('warn', { ...fields, silent: copies.silent }, 'a damaged document waits for other nodes');
      case 'give_up':
        database.repairer.giveUp(id);
        return this.#logGivenUp(database, id);
    }
  }

  #logGivenUp({ name }: Database, document: string): void {
    const text =
      'no node has a copy of a document that the disk damaged: restore it from a backup, write it again, or purge it';
    this.#logOnce('error', { database: name, document }, text);
  }

  async #repairLocal(database: Database, id: string): Promise<void> {
    const silent = await this.#options.catchUpLocal(database, id);
    if (silent.length > 0) return;
    if (!(await database.repairer.dropLocal(id))) return;
    const fields = { database: database.name, document: id };
    this.#options.log.error(fields, 'no node has a copy of a local document that the disk damaged: it was deleted');
  }

  #logOnce(level: 'warn' | 'error', fields: LogFields, text: string): void {
    const name = JSON.stringify([fields.database, fields.document, text]);
    if (this.#logged.has(name)) return;
    this.#logged.add(name);
    this.#options.log[level](fields, text);
  }
}

interface LogFields extends Readonly<Record<string, unknown>> {
  readonly database: string;
  readonly document?: string;
}

export interface DocumentRepairDecision {
  readonly kind: 'repair' | 'wait' | 'forget' | 'give_up';
}

/** The first comment of this file explains the decisions. */
export function decideDocumentRepair(
  { id, isEntirelyLost, leaves }: Pick<DamagedDocument, 'id' | 'isEntirelyLost' | 'leaves'>,
  { forgotten, revisions, silent }: PeerDocumentCopies,
): DocumentRepairDecision {
  const copies = revisions.get(id) ?? [];
  const known = revisionIdsWithAncestors(copies);
  const hasAll = leaves?.every((leaf) => known.has(leaf)) === true;
  if (copies.length > 0 && hasAll) return { kind: 'repair' };
  // A node that does not answer may have the missing revisions.
  if (silent.length > 0) return { kind: 'wait' };
  if (copies.length > 0 && isEntirelyLost) return { kind: 'repair' };
  return { kind: isEntirelyLost && forgotten.has(id) ? 'forget' : 'give_up' };
}
