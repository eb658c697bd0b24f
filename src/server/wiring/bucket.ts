/** Builds the bucket of large attachments from a node's settings, for node.ts. */

import type { NodeSettings } from '../../core/config/config.ts';
import { saveDataDirectoryLocation } from '../../replication/cluster/node-identity.ts';
import { openObjectStore } from '../../storage/objects/open-object-store.ts';
import type { BucketMonitorContext } from '../bucket/bucket-monitor.ts';
import { NodeBucket } from '../bucket/node-bucket.ts';
import type { NodeKeyValueStore, NodePlatform } from './host-machine.ts';
import type { PeerNetwork } from './peer-network.ts';

interface BucketWiringContext
  extends PeerNetwork,
    Omit<BucketMonitorContext, 'inbox' | 'objects' | 'onFirstRecord' | 'peers' | 'transport'> {
  readonly store: NodeKeyValueStore;
}

/** Shorter than a probe may take, so that its failure names the cause. An upload has the disk to go on with. */
const retryMs = 3_000;

/** @throws OptionsError */
export function createNodeBucket(
  { attachments, dataDirectory, isInMemory, s3 }: NodeSettings,
  { openBucket }: NodePlatform,
  context: BucketWiringContext,
): NodeBucket {
  const { addresses, store } = context;
  const open = openBucket ?? ((location: string) => openObjectStore(location, s3, { ...context, retryMs }));
  return new NodeBucket({
    ...context,
    objects: attachments === undefined ? undefined : open(attachments),
    peers: () => addresses.peers().map(({ name }) => name),
    onFirstRecord: async () => {
      await store.raiseToBucketFormat?.();
      // A copy of a single node's directory would own the bucket too. A node with peers records its place anyway.
      if (!isInMemory && addresses.peers().length === 0) await saveDataDirectoryLocation(dataDirectory);
    },
  });
}
