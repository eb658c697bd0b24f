/**
 * Opens and closes the replication links of a multi-leader node: one to each peer that the region manager names, each
 * for all databases. Status pages and the removal of a node read their progress here.
 *
 * A revision that arrives a second time is known, and goes no further. The nodes of a region count as one: its leader copies, and
 * others copy from one of its nodes.
 */

import type { DatabaseSelection, SkippedDocumentsNotice } from '../../../core/replication/feed-progress.ts';
import type { ReplicationLinkMetrics } from '../../../core/replication/stream-progress.ts';
import type { MultiLeaderStreamJobStatus } from '../../replicator/job-views.ts';
import { ReplicationLink, type ReplicationLinkContext } from './replication-link.ts';
import type { DatabasePullProgress, ReplicationPeer } from './replication-peer.ts';

export interface PeerPullLinksContext extends Omit<ReplicationLinkContext, 'heardElsewhere' | 'into' | 'peer'> {
  readonly self: string;
  /** The other nodes of the cluster, with the groups of their regions as far as those are known. */
  readonly others: () => ReadonlyMap<string, { readonly group: string | undefined } | undefined>;
}

interface LinkTargets {
  readonly peers: readonly ReplicationPeer[];
  /** The region whose leader this node is; undefined: this node copies for itself. */
  readonly into: string | undefined;
}

export class PeerPullLinks {
  readonly #context: PeerPullLinksContext;
  /** By the JSON of their two ends. */
  readonly #links = new Map<string, ReplicationLink>();
  #targets: LinkTargets = { peers: [], into: undefined };
  #isClosed = false;

  constructor(context: PeerPullLinksContext) {
    this.#context = context;
  }

  /** Copies from these peers and from no others. */
  follow(targets: LinkTargets): void {
    if (this.#isClosed) return;
    this.#targets = targets;
    const { into, peers } = targets;
    const wanted = new Map(peers.map((peer) => [JSON.stringify([peer, into]), peer]));
    for (const [key, link] of this.#links) {
      if (wanted.has(key)) continue;
      link.close();
      this.#links.delete(key);
    }
    for (const [key, peer] of wanted) {
      if (this.#links.has(key)) continue;
      const heardElsewhere = () => this.#nodesReachedOtherwise(peer);
      this.#links.set(key, new ReplicationLink({ ...this.#context, peer, into, heardElsewhere }));
    }
  }

  all(): readonly ReplicationLink[] {
    return [...this.#links.values()];
  }

  /** @param name that of a region, or of a node without one */
  pulledFrom(name: string, selection: DatabaseSelection): readonly DatabasePullProgress[] {
    return this.#linksNamed(name).flatMap((link) => link.pullProgress(selection));
  }

  /** See skipped-document-recheck.ts. Undefined: no link with this name lacks a revision of the database that it passed over. */
  recheckSkipped(name: string, database: string): SkippedDocumentsNotice | undefined {
    const results = this.#linksNamed(name).map((link) => link.recheck.check(database));
    return results.find((result) => result !== undefined);
  }

  streamedDatabases(): readonly MultiLeaderStreamJobStatus[] {
    return this.all().flatMap((link) => link.streamedDatabases());
  }

  /** A document that two peers offer counts twice. */
  countMissing(): number {
    return this.all().reduce((sum, link) => sum + link.countMissing(), 0);
  }

  metrics(): readonly ReplicationLinkMetrics[] {
    return this.all().flatMap((link) => link.metrics());
  }

  close(): void {
    this.follow({ peers: [], into: undefined });
    this.#isClosed = true;
  }

  /** While a region forms, two groups may have its name. */
  #linksNamed(name: string): readonly ReplicationLink[] {
    return this.all().filter((link) => link.name === name);
  }

  /** The nodes of this region, and those of the regions to which other links lead. */
  #nodesReachedOtherwise(peer: ReplicationPeer): readonly string[] {
    const { others, self } = this.#context;
    const { into, peers } = this.#targets;
    const otherPeers = peers.filter(({ name }) => name !== peer.name);
    const reached = [into, ...otherPeers.map(({ name, region }) => region?.group ?? name)];
    const nodes = [...others()].filter(([name, status]) => reached.includes(status?.group ?? name));
    return [self, ...nodes.map(([name]) => name)];
  }
}
