/**
 * The way of writes into a multi-leader or leaderless database of the cluster, whoever makes them: a request, an editor, a
 * replication, or a program that embeds the node. A write waits until the node is whole, and its acknowledgement waits until no drop
 * can take it away. A node that is being removed refuses writes that only it would have.
 */

import type { RouteWrites } from '../../database/databases.ts';
import type { EditOutcome } from '../../database/model.ts';
import type { Writes } from '../../database/writing/writes.ts';
import { failure } from '../../errors/errors.ts';
import type { WriteGate } from '../../replication/removal.ts';
import type { Wholeness } from '../../services/wholeness.ts';
import type { Drops } from './drops.ts';

interface Guards {
  readonly wholeness: Pick<Wholeness, 'admit'>;
  readonly drops: Pick<Drops, 'acknowledge' | 'expectWrite'>;
  /** Absent for databases whose writes go to several nodes at once. */
  readonly leaving?: { readonly gate: WriteGate; readonly region: { readonly isAlone: boolean } };
}

interface Guarded {
  readonly name: string;
  readonly identity: string;
  readonly isOfRegion: boolean;
}

export function guardWrites(
  guards: Guards,
  route: (...opened: Parameters<RouteWrites>) => Writes | undefined,
): RouteWrites {
  return (database, replication, local) => {
    const writes = route(database, replication, local) ?? local;
    if (!('identity' in replication)) return writes;
    const { identity, region } = replication;
    return new GuardedWrites(guards, { name: database.name, identity, isOfRegion: region !== undefined }, writes);
  };
}

type Given<Method extends keyof Writes> = Parameters<Required<Writes>[Method]>;

class GuardedWrites implements Required<Omit<Writes, 'transact'>> {
  readonly #guards: Guards;
  readonly #database: Guarded;
  readonly #writes: Writes;

  constructor(guards: Guards, database: Guarded, writes: Writes) {
    this.#guards = guards;
    this.#database = database;
    this.#writes = writes;
  }

  edit(...[edits, options]: Given<'edit'>) {
    return this.#guard(() => this.#writes.edit(edits, options));
  }

  insert(...[revisions, options]: Given<'insert'>) {
    const write = () => this.#writes.insert(revisions, options);
    return options.isCopy === true ? write() : this.#guard(write);
  }

  async #guard(write: () => Promise<EditOutcome[]>): Promise<EditOutcome[]> {
    const { drops, leaving, wholeness } = this.#guards;
    const { identity, isOfRegion, name } = this.#database;
    // The leader of a region checks a write against the region's data, and a majority stores it.
    const admission = isOfRegion ? undefined : wholeness.admit(name, 'relayed');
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

  purge(...given: Given<'purge'>) {
    return this.#writes.purge(...given);
  }

  writeLocal(...given: Given<'writeLocal'>) {
    return this.#writes.writeLocal(...given);
  }

  changeSettings(...given: Given<'changeSettings'>) {
    return this.#writes.changeSettings(...given);
  }

  storeBlob(...given: Given<'storeBlob'>) {
    return this.#writes.storeBlob(...given);
  }

  readable(id: string) {
    return this.#writes.readable?.(id);
  }

  rework(...given: Given<'rework'>) {
    return this.#writes.rework?.(...given);
  }

  decidesHere() {
    return this.#writes.decidesHere?.() ?? true;
  }

  settled(ids: readonly string[]) {
    return this.#writes.settled?.(ids);
  }

  flush() {
    return this.#writes.flush();
  }
}
