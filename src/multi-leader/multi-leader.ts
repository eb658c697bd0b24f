/** The multi-leader databases of a node. It writes into its own replicas, and peers copy them. */

import type { Database } from '../database/database.ts';
import type { CopySource } from '../database/repair/mending.ts';
import type { Strategy } from '../services/strategy.ts';
import { classify, type WantedRevisions } from './endpoint.ts';
import { pullFrom } from './linked-peer.ts';
import { copiesFromPeers, type PeerCopiesOptions } from './peer-copies.ts';

/** The longest time for fetching the revisions of one request. */
const fetchMsMax = 10_000;

export interface MultiLeaderContext extends PeerCopiesOptions {
  readonly isInTouch: (peer: string) => boolean;
  /** Copies everything that other nodes have now. Returns the nodes from which changes may be missing. */
  readonly copyAll: () => Promise<readonly string[]>;
}

export class MultiLeader implements Strategy {
  readonly #context: MultiLeaderContext;

  constructor(context: MultiLeaderContext) {
    this.#context = context;
  }

  readonly copies: CopySource = (...asked) => copiesFromPeers(this.#context, ...asked);

  /** Asks one peer after the other, until no revision is missing. */
  async fetchMissing(database: Database, wanted: WantedRevisions): Promise<void> {
    const { createEnds, isInTouch, peers } = this.#context;
    const signal = AbortSignal.timeout(fetchMsMax);
    let missing = wanted;
    for (const peer of peers().filter(({ name }) => isInTouch(name))) {
      const { close, source, target } = createEnds(pullFrom(peer, database.name));
      try {
        for await (const { documents } of source.fetchDocuments(missing, signal)) {
          await target.writeDocuments(documents, signal);
        }
      } catch (error) {
        // The next peer may have revisions that this one cannot give. Revisions that no peer gives are reported as missing.
        if (classify(error).isDefect) throw error;
      } finally {
        close();
      }
      missing = missingHere(database, wanted);
      if (missing.size === 0) return;
    }
  }

  async catchUp(): Promise<readonly string[]> {
    const silent = await this.#context.copyAll();
    return silent.map((node) => `what ${node} alone has of multi-leader databases`);
  }
}

/** The revisions that this node does not have. */
export function missingHere(database: Database, wanted: WantedRevisions): WantedRevisions {
  const differences = database.revisionsDifference(wanted);
  return new Map([...differences].map(([id, { missing }]) => [id, missing]));
}
