/**
 * Brings this node the multi-leader and leaderless writes that its peers have acknowledged, before it gives a point of a
 * continuous backup. It asks each peer which databases have had a commit since the last time, so an idle database costs nothing.
 *
 * 1. This node has all writes that a peer had at its cursor, but for the databases that are pending with that peer.
 * 2. A replica that is replaced here may lose writes of peers, so the caller names the databases that have changed here.
 */

import { usesLogReplication, usesPullReplication } from '../../core/config/strategies.ts';
import type { RandomSource } from '../../core/runtime/ports.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { formatTruncatedNameList } from '../../storage/database/name-list.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import { json } from '../peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../peers/typed-requests.ts';
import type { BackupCatchUpService } from '../services/node-services.ts';
import { DatabaseCommitList } from './database-commit-list.ts';

const changedDatabasesPeerRequest = declarePeerRequest('changedDatabases', {
  request: json.object({ cursor: json.string.optional() }),
  response: json.object({ cursor: json.string, databases: json.strings }),
  timeoutMs: 5_000,
});

/** Fetches what a peer has of these databases. Resolves with those that may still lack something. */
type PeerCatchUp = (peer: string, databases: readonly string[]) => Promise<readonly string[]>;

interface BackupCatchUpContext {
  readonly databases: Databases;
  readonly random: RandomSource;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: PeerRequester;
  /** The other members that keep documents. */
  readonly peers: () => readonly string[];
  readonly isInTouch: (peer: string) => boolean;
  readonly multiLeader: PeerCatchUp;
  readonly leaderless: PeerCatchUp;
  /** Waits until this node has the log of its region. Resolves with the region if no leader confirms that. */
  readonly region: () => Promise<readonly string[]>;
}

export class BackupCatchUp implements BackupCatchUpService {
  readonly #context: BackupCatchUpContext;
  readonly #progress = new Map<string, { readonly cursor: string | undefined; readonly pending: readonly string[] }>();

  constructor(context: BackupCatchUpContext) {
    this.#context = context;
    let list: DatabaseCommitList | undefined;
    context.inbox.handleRequest(changedDatabasesPeerRequest, (_, { cursor }) => {
      list ??= new DatabaseCommitList(context);
      return list.after(cursor);
    });
  }

  async catchUp(changedHere: readonly string[]): Promise<readonly string[]> {
    const { peers, region } = this.#context;
    const gaps = await Promise.all(peers().map((peer) => this.#catchUpWith(peer, changedHere)));
    return [...gaps.flat(), ...(await region()).map((name) => `the last writes of ${name}: no leader confirms them`)];
  }

  async #catchUpWith(peer: string, changedHere: readonly string[]): Promise<readonly string[]> {
    const { databases, isInTouch, leaderless, multiLeader, transport } = this.#context;
    const { cursor, pending = [] } = this.#progress.get(peer) ?? {};
    const changed = await trySendPeerRequest(transport, peer, changedDatabasesPeerRequest, { cursor });
    if (changed === undefined && !isInTouch(peer)) {
      this.#progress.delete(peer);
      return this.#gapsOfSilent(peer);
    }
    // A peer of an earlier release refuses the request.
    const names = [...new Set([...(changed?.databases ?? databases.names()), ...pending, ...changedHere])];
    const catchUp = (fetch: PeerCatchUp, own: readonly string[]) => (own.length === 0 ? [] : fetch(peer, own));
    const left = await Promise.all([
      catchUp(
        multiLeader,
        names.filter((name) => usesPullReplication(databases.replication(name))),
      ),
      catchUp(
        leaderless,
        names.filter((name) => databases.replication(name).settings !== undefined),
      ),
    ]);
    const missing = left.flat();
    this.#progress.set(peer, { cursor: changed?.cursor, pending: missing });
    return missing.length === 0 ? [] : [`writes to ${formatTruncatedNameList(missing)} that only ${peer} has`];
  }

  #gapsOfSilent(peer: string): readonly string[] {
    const profiles = this.#context.databases.census.groups().map(({ profile }) => profile);
    const shared = profiles.filter(({ isInCatalog, owners, strategy }) =>
      Array.isArray(owners) ? owners.includes(peer) : isInCatalog && !usesLogReplication({ strategy }),
    );
    return [...new Set(shared.map(({ strategy }) => `what ${peer} alone has of ${strategy} databases`))];
  }
}
