/** Lets a node copy multi-leader databases from the peers that its region chooses, also from those that come later. */

import type { Addresses } from '../cluster/addresses.ts';
import type { PeerLinksOptions } from '../multi-leader/peer-links.ts';
import { startPeerLinks } from '../multi-leader/peer-links.ts';
import type { Region } from '../multi-leader/regions/region.ts';
import type { Part } from '../runtime/parts.ts';

interface LinksContext extends PeerLinksOptions {
  readonly addresses: Addresses;
  readonly region: Region;
}

export function linkToPeers(context: LinksContext): Part {
  const { addresses, onDefect, region } = context;
  const links = startPeerLinks(context);
  let followed = '';
  const follow = (): void => {
    const { into, peers } = region.sources();
    const wanted = JSON.stringify([into, peers]);
    if (wanted === followed) return;
    followed = wanted;
    links.follow(peers, into).catch(onDefect);
  };
  const start = () => {
    follow();
    addresses.onChange(follow);
    region.onChange(follow);
  };
  return { start, close: links.close };
}
