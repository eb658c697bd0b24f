/** Lets a node copy multi-leader databases from the peers that its region chooses, and lets them copy from it. */

import type { Addresses } from '../cluster/addresses.ts';
import type { Databases } from '../database/databases.ts';
import { PeerLinks, type PeerLinksContext } from '../multi-leader/links/peer-links.ts';
import type { Region } from '../multi-leader/regions/region.ts';
import { CopiedDatabases } from '../multi-leader/stream/copied-databases.ts';
import { StreamSource, type StreamSourceContext } from '../multi-leader/stream/source.ts';
import type { NodeReplications } from '../replicator/replications.ts';

interface LinksContext
  extends Omit<PeerLinksContext, 'copied' | 'others' | 'scheduler'>,
    Pick<StreamSourceContext, 'inbox' | 'random'> {
  readonly addresses: Addresses;
  readonly databases: Databases;
  readonly region: Region;
  readonly replications: NodeReplications;
}

/** Returns a part, which also answers how far this node has copied another one. */
export function linkToPeers(context: LinksContext) {
  const { addresses, databases, region, replications } = context;
  const { scheduler } = replications;
  const copied = new CopiedDatabases(databases);
  const source = new StreamSource({ ...context, copied, isCurrent: () => region.isCurrent });
  const links = new PeerLinks({ ...context, copied, scheduler, others: () => region.others() });
  replications.showStreams(() => links.streamed());
  const follow = () => links.follow(region.sources());
  return {
    copied,
    copiedFrom: (peer: string) => links.pulledFrom(region.sourceOf(peer)),
    lookAgain: (peer: string, database: string) => links.lookAgain(region.sourceOf(peer), database),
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
