/**
 * Wraps the write path of every multi-leader or leaderless database of the cluster; node.ts installs it for requests,
 * editors, replications and embedding programs alike. A write waits until the node is ready, and its acknowledgement
 * waits until no drop of the database can take it away. A node that is being removed refuses writes that only it would
 * have.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { LeavingNodeWriteGate } from '../../../core/replication/node-removal.ts';
import type { WritePathFactory } from '../../../storage/database/databases.ts';
import type { EditOutcome } from '../../../storage/database/model.ts';
import type { DatabaseWritePath } from '../../../storage/database/writing/write-path.ts';
import type { ReadinessService } from '../../services/readiness.ts';
import type { DatabaseDropGuard } from './drop-guard.ts';

interface Guards {
  readonly readiness: Pick<ReadinessService, 'admit'>;
  readonly drops: Pick<DatabaseDropGuard, 'acknowledge' | 'expectWrite'>;
  /** Absent for databases whose writes go to several nodes at once. */
  readonly leaving?: { readonly gate: LeavingNodeWriteGate; readonly region: { readonly isAlone: boolean } };
}

interface GuardedDatabase {
  readonly name: string;
  readonly identity: string;
  readonly isOfRegion: boolean;
}

export function addReadinessGuardsToWrites(
  guards: Guards,
  route: (...opened: Parameters<WritePathFactory>) => DatabaseWritePath | undefined,
): WritePathFactory {
  return (database, replication, local) => {
    const writes = route(database, replication, local) ?? local;
    if (!('identity' in replication)) return writes;
    const { identity, region } = replication;
    return new GuardedWritePath(guards, { name: database.name, identity, isOfRegion: region !== undefined }, writes);
  };
}

type ArgumentsOf<Method extends keyof DatabaseWritePath> = Parameters<Required<DatabaseWritePath>[Method]>;

class GuardedWritePath implements Required<Omit<DatabaseWritePath, 'transact'>> {
  readonly #guards: Guards;
  readonly #database: GuardedDatabase;
  readonly #writes: DatabaseWritePath;

  constructor(guards: Guards, database: GuardedDatabase, writes: DatabaseWritePath) {
    this.#guards = guards;
    this.#database = database;
    this.#writes = writes;
  }

  edit(...[edits, options]: ArgumentsOf<'edit'>) {
    return this.#guard(() => this.#writes.edit(edits, options));
  }

  insert(...[revisions, options]: ArgumentsOf<'insert'>) {
    const write = () => this.#writes.insert(revisions, options);
    return options.isCopy === true ? write() : this.#guard(write);
  }

  async #guard(write: () => Promise<EditOutcome[]>): Promise<EditOutcome[]> {
    const { drops, leaving, readiness } = this.#guards;
    const { identity, isOfRegion, name } = this.#database;
    // The leader of a region checks a write against the region's data, and a majority stores it.
    const admission = isOfRegion ? undefined : readiness.admit(name, 'relayed');
    if (admission !== undefined) await admission;
    // HTTP has asked the gate too, but the body of a request may take long to arrive.
    const gate = isOfRegion && leaving?.region.isAlone === false ? undefined : leaving?.gate;
    if (gate?.beginWrite() === false) {
      const reason = 'This node is being removed from the cluster: ask another node.';
      throw failure('service_unavailable', reason, { retryAfterSeconds: 1 });
    }
    let outcomes: EditOutcome[];
    try {
      drops.expectWrite(identity);
      outcomes = await write();
    } finally {
      gate?.endWrite();
    }
    const permission = drops.acknowledge(identity);
    if (permission !== undefined) await permission;
    return outcomes;
  }

  purge(...args: ArgumentsOf<'purge'>) {
    return this.#writes.purge(...args);
  }

  writeLocal(...args: ArgumentsOf<'writeLocal'>) {
    return this.#writes.writeLocal(...args);
  }

  changeSettings(...args: ArgumentsOf<'changeSettings'>) {
    return this.#writes.changeSettings(...args);
  }

  storeBlob(...args: ArgumentsOf<'storeBlob'>) {
    return this.#writes.storeBlob(...args);
  }

  logBlobParts(...args: ArgumentsOf<'logBlobParts'>) {
    return this.#writes.logBlobParts?.(...args);
  }

  readable(id: string) {
    return this.#writes.readable?.(id);
  }

  rework(...args: ArgumentsOf<'rework'>) {
    return this.#writes.rework?.(...args);
  }

  decidesHere() {
    return this.#writes.decidesHere?.() ?? true;
  }

  whenCommitted(ids: readonly string[]) {
    return this.#writes.whenCommitted?.(ids);
  }

  flush() {
    return this.#writes.flush();
  }
}
