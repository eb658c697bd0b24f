/**
 * Keeps the nodes of a cluster equal: each node has a link to each peer that regions/region-links.ts names, and copies all
 * multi-leader databases over it.
 *
 * A revision that arrives a second time is known, and goes no further. The nodes of a region count as one: its leader copies, and
 * others copy from one of its nodes.
 */

import type { StreamedDatabase } from '../../replicator/job-views.ts';
import { Link, type LinkContext } from './link.ts';
import type { LinkedPeer, PulledDatabase } from './linked-peer.ts';
import type { Shortage } from './second-look.ts';

export interface PeerLinksContext extends Omit<LinkContext, 'heardElsewhere' | 'into' | 'peer'> {
  readonly self: string;
  /** The other nodes of the cluster, with the groups of their regions as far as those are known. */
  readonly others: () => ReadonlyMap<string, { readonly group: string | undefined } | undefined>;
}

interface Followed {
  readonly peers: readonly LinkedPeer[];
  /** The region whose leader this node is; undefined: this node copies for itself. */
  readonly into: string | undefined;
}

export class PeerLinks {
  readonly #context: PeerLinksContext;
  /** By the JSON of their two ends. */
  readonly #links = new Map<string, Link>();
  #followed: Followed = { peers: [], into: undefined };
  #isClosed = false;

  constructor(context: PeerLinksContext) {
    this.#context = context;
  }

  /** Copies from these peers and from no others. */
  follow(followed: Followed): void {
    if (this.#isClosed) return;
    this.#followed = followed;
    const { into, peers } = followed;
    const wanted = new Map(peers.map((peer) => [JSON.stringify([peer, into]), peer]));
    for (const [ends, link] of this.#links) {
      if (wanted.has(ends)) continue;
      link.close();
      this.#links.delete(ends);
    }
    for (const [ends, peer] of wanted) {
      if (this.#links.has(ends)) continue;
      const heardElsewhere = () => this.#heardBeside(peer);
      this.#links.set(ends, new Link({ ...this.#context, peer, into, heardElsewhere }));
    }
  }

  /** The progress of every database. @param name that of a region, or of a node without one */
  pulledFrom(name: string): readonly PulledDatabase[] {
    const replicas = [...this.#context.copied.replicas];
    return this.#named(name).flatMap((link) =>
      replicas.map(([identity, replica]) => link.pulled(identity, replica.name)),
    );
  }

  /** See second-look.ts. Undefined: no link with this name lacks a revision of the database that it passed over. */
  lookAgain(name: string, database: string): Shortage | undefined {
    const shortages = this.#named(name).map((link) => link.secondLooks.look(database));
    return shortages.find((shortage) => shortage !== undefined);
  }

  streamed(): readonly StreamedDatabase[] {
    return [...this.#links.values()].flatMap((link) => link.streamed());
  }

  close(): void {
    this.follow({ peers: [], into: undefined });
    this.#isClosed = true;
  }

  /** While a region forms, two groups may have its name. */
  #named(name: string): readonly Link[] {
    return [...this.#links.values()].filter((link) => link.name === name);
  }

  /** The nodes of this region, and those of the regions to which other links lead. */
  #heardBeside(peer: LinkedPeer): readonly string[] {
    const { others, self } = this.#context;
    const { into, peers } = this.#followed;
    const beside = peers.filter(({ name }) => name !== peer.name);
    const heard = [into, ...beside.map(({ name, region }) => region?.group ?? name)];
    const nodes = [...others()].filter(([name, standing]) => heard.includes(standing?.group ?? name));
    return [self, ...nodes.map(([name]) => name)];
  }
}
