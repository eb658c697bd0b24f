/** Assembles multi-leader replication for node.ts: the links that pull from peers, and the server that feeds them. */

import type { DatabaseSelection } from '../../core/replication/feed-progress.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { NodeAddressBook } from '../../replication/cluster/address-book.ts';
import { PeerPullLinks, type PeerPullLinksContext } from '../../replication/multi-leader/links/peer-pull-links.ts';
import {
  type MultiLeaderCatchUpContext,
  serveMultiLeaderCatchUp,
} from '../../replication/multi-leader/regions/multi-leader-catch-up.ts';
import type { RegionManager } from '../../replication/multi-leader/regions/region-manager.ts';
import { MultiLeaderReplicaRegistry } from '../../replication/multi-leader/stream/replica-registry.ts';
import {
  MultiLeaderStreamServer,
  type MultiLeaderStreamServerContext,
} from '../../replication/multi-leader/stream/stream-server.ts';
import type { NodeReplicator } from '../../replication/replicator/node-replicator.ts';
import type { Databases } from '../../storage/database/databases.ts';

interface LinksContext
  extends Omit<PeerPullLinksContext, 'copied' | 'others' | 'scheduler'>,
    Pick<MultiLeaderStreamServerContext, 'inbox' | 'random'>,
    Pick<MultiLeaderCatchUpContext, 'members' | 'stage' | 'waiter'> {
  readonly addresses: NodeAddressBook;
  readonly databases: Databases;
  readonly log: Logger;
  readonly region: RegionManager;
  readonly replications: NodeReplicator;
}

/** Returns a part, which also answers how far this node has copied another one. */
export function createMultiLeaderLinks(context: LinksContext) {
  const { addresses, databases, region, replications } = context;
  const { scheduler } = replications;
  const copied = new MultiLeaderReplicaRegistry(databases);
  const source = new MultiLeaderStreamServer({
    ...context,
    copied,
    isCurrent: () => region.isCurrent,
    hasRegion: () => region.id() !== undefined,
  });
  const onPurgesMissed = (missed: object) =>
    context.log.warn(
      missed,
      'this node may have missed purges that its peer has forgotten: purge those documents again at this node, or start it with an empty directory',
    );
  const links = new PeerPullLinks({ ...context, copied, scheduler, onPurgesMissed, others: () => region.others() });
  replications.showStreams(links);
  const follow = () => links.follow(region.sources());
  return {
    copied,
    catchUp: serveMultiLeaderCatchUp({ ...context, links, listEnd: () => source.listEnd }),
    copiedFrom: (peer: string, selection: DatabaseSelection) => links.pulledFrom(region.sourceOf(peer), selection),
    recheckSkipped: (peer: string, database: string) => links.recheckSkipped(region.sourceOf(peer), database),
    start: () => {
      follow();
      addresses.onChange(follow);
      region.onChange(follow);
    },
    close: () => {
      links.close();
      source.close();
    },
  };
}
