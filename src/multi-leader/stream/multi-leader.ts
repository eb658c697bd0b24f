/**
 * The multi-leader databases of a node. It writes into its own replicas, and peers copy them. When a few documents cannot wait for
 * the stream, the node asks its peers for them with the stream's questions.
 */

import type { Database } from '../../database/database.ts';
import type { ReplicatedRevision } from '../../database/model.ts';
import type { CopySource } from '../../database/repair/mending.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { ContentFault, classify, type WantedRevisions } from '../../replicator/endpoint.ts';
import { missingHere, writeDocuments } from '../../replicator/local-endpoint.ts';
import type { Clock } from '../../runtime/ports.ts';
import { Room } from '../../runtime/room.ts';
import { withTimeout } from '../../runtime/within.ts';
import type { Strategy } from '../../services/strategy.ts';
import type { CopiedDatabases } from './copied-databases.ts';
import { copiesAt } from './peer-copies.ts';
import { RemoteSource } from './remote-source.ts';
import { fetchDocuments, type RemoteDatabase } from './writing.ts';

/** The longest time for fetching the revisions of one request. */
const fetchMsMax = 10_000;
/** Clients cause these fetches, and must not use up the open requests that the transport allows for a peer. */
const fetchesAtOnce = 16;
/** The longest time for the copies of damaged documents from one peer. */
const copiesMsMax = 60_000;

export interface MultiLeaderContext {
  readonly clock: Clock;
  readonly copied: Pick<CopiedDatabases, 'identityOf'>;
  readonly transport: Pick<PeerTransport, 'linkState' | 'request' | 'reportMalformed'>;
  readonly peers: () => readonly string[];
  /** Copies everything that other nodes have now. Returns the nodes from which changes may be missing. */
  readonly copyAll: () => Promise<readonly string[]>;
}

export class MultiLeader implements Strategy {
  readonly #context: MultiLeaderContext;
  readonly #fetches = new Room(fetchesAtOnce);

  constructor(context: MultiLeaderContext) {
    this.#context = context;
  }

  /** Asks all peers, because each may have leaves that no other has. */
  readonly copies: CopySource = async (replica, damaged, stopped) => {
    const { clock, copied, peers, transport } = this.#context;
    const revisions = new Map<string, ReplicatedRevision[]>();
    const silent: string[] = [];
    const database = copied.identityOf(replica.name);
    if (database === undefined) return { revisions, silent, forgotten: new Map() };
    const ids = damaged.map(({ id }) => id);
    for (const peer of peers()) {
      await withTimeout(clock, copiesMsMax, async (overdue) => {
        const signal = AbortSignal.any([stopped, overdue]);
        const source = new RemoteSource(transport, peer, signal, copiesMsMax);
        try {
          for await (const copy of copiesAt({ source, database }, { replica, ids, signal })) {
            const others = revisions.get(copy.id) ?? [];
            if (others.every(({ revision }) => revision !== copy.revision)) revisions.set(copy.id, [...others, copy]);
          }
        } catch (error) {
          if (isDefect(error, signal)) throw error;
          silent.push(peer);
        }
      });
    }
    return { revisions, silent, forgotten: new Map() };
  };

  /** Asks one peer after the other, until no revision is missing. */
  async fetchMissing(replica: Database, wanted: WantedRevisions): Promise<void> {
    const { clock, copied, peers, transport } = this.#context;
    const database = copied.identityOf(replica.name);
    if (database === undefined) return;
    await withTimeout(clock, fetchMsMax, async (signal) => {
      const leave = await this.#fetches.enter(1);
      try {
        for (const peer of peers().filter((name) => transport.linkState(name).kind === 'up')) {
          const missing = missingHere(replica, wanted);
          if (missing.size === 0) return;
          const source = new RemoteSource(transport, peer, signal, fetchMsMax);
          // The next peer may have revisions that this one cannot give. Revisions that no peer gives are reported as missing.
          await joinFrom({ source, database }, { replica, missing, signal }).catch((error: unknown) => {
            if (isDefect(error, signal)) throw error;
          });
        }
      } finally {
        leave();
      }
    });
  }

  async catchUp(): Promise<readonly string[]> {
    const silent = await this.#context.copyAll();
    return silent.map((node) => `what ${node} alone has of multi-leader databases`);
  }
}

async function joinFrom(
  remote: RemoteDatabase,
  {
    missing,
    replica,
    signal,
  }: { readonly replica: Database; readonly missing: WantedRevisions; readonly signal: AbortSignal },
): Promise<void> {
  const { database, source } = remote;
  // A question for revisions has to name the end of the peer's feed, which any batch tells.
  const batch = await source.batch({
    database,
    ids: [],
    since: undefined,
    size: 'short',
    wantsBodies: false,
  });
  if (batch === undefined) return;
  for await (const { documents } of fetchDocuments(remote, batch.reach.end, missing))
    await writeDocuments(replica, documents, { author: undefined, signal });
}

function isDefect(error: unknown, signal: AbortSignal): boolean {
  const isExpected = signal.aborted || error instanceof PeerRequestError || error instanceof ContentFault;
  return !isExpected && classify(error).isDefect;
}
