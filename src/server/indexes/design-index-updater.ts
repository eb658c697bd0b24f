/**
 * Updates all view indexes of a design document when a query updates one of them; index-manager.ts calls it. CouchDB
 * has one index for a design document, so deployments ask for one view and expect the others to be ready.
 *
 * A design document has one round of updates at a time, which takes its indexes one after the other. All queries that come during
 * a round share the next one.
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { DesignDocumentIndexes, IndexDefinition } from '../../replication/services/indexes.ts';
import type { Database } from '../../storage/database/database.ts';
import type { IndexerFeedPosition } from '../../storage/database/feed/index-feed.ts';

type UpdateIndex = (database: Database, definition: IndexDefinition) => Promise<unknown>;

export class DesignDocumentIndexUpdater {
  readonly #updateIndex: UpdateIndex;
  readonly #rounds = new WeakMap<DesignDocumentIndexes, Rounds>();

  constructor(updateIndex: UpdateIndex) {
    this.#updateIndex = updateIndex;
  }

  /** Whether a query has updated the indexes of this design document. */
  knows(design: DesignDocumentIndexes): boolean {
    return this.#rounds.has(design);
  }

  /** Never rejects: the error of an index is for the queries of that index, which meet it themselves. */
  update(database: Database, design: DesignDocumentIndexes): Promise<void> {
    const rounds = this.#rounds.get(design) ?? {
      definitions: new Set(design),
      wanted: undefined,
      isNextWaiting: false,
      done: Promise.resolve(),
    };
    this.#rounds.set(design, rounds);
    if (rounds.isNextWaiting || database.feed.hasAll(rounds.wanted)) return rounds.done;
    rounds.wanted = database.feed.indexedNow();
    rounds.isNextWaiting = true;
    rounds.done = rounds.done.then(() => this.#round(database, rounds));
    return rounds.done;
  }

  async #round(database: Database, rounds: Rounds): Promise<void> {
    rounds.isNextWaiting = false;
    for (const definition of rounds.definitions) {
      try {
        await this.#updateIndex(database, definition);
      } catch (error) {
        const code = error instanceof TercetError ? error.code : undefined;
        if (code === 'compilation_error') rounds.definitions.delete(definition);
        // A function that failed needs changed documents first. Other failures may pass, so the next query tries again.
        else if (code !== 'function_failed') rounds.wanted = undefined;
      }
    }
  }
}

interface Rounds {
  readonly definitions: Set<IndexDefinition>;
  /** The place that the latest round reaches at least. */
  wanted: IndexerFeedPosition | undefined;
  isNextWaiting: boolean;
  /** The end of the latest round. */
  done: Promise<void>;
}
