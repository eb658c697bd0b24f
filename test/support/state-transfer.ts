/** Transfers a state between two replicas in one process, over memory stores and without a group. */

import { expect } from 'vitest';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import {
  asLogIndex,
  asRaftTerm,
  type LeaderEpoch,
  type RaftSnapshotMetadata,
} from '../../src/replication/log/group/raft/log-entry.ts';
import type { RaftGroup, SnapshotFetchRequest } from '../../src/replication/log/group/raft-group.ts';
import {
  clusterSnapshotPeerRequest,
  type SnapshotManifest,
  type SnapshotTransferRequest,
} from '../../src/replication/log/state-transfer/snapshot-codec.ts';
import { SnapshotFetcher } from '../../src/replication/log/state-transfer/snapshot-fetcher.ts';
import { planClusterSnapshotInstall } from '../../src/replication/log/state-transfer/snapshot-install-plan.ts';
import {
  SnapshotServer,
  type SnapshotServerSettings,
  snapshotServerDefaults,
} from '../../src/replication/log/state-transfer/snapshot-server.ts';
import { concatMessageBuffers } from '../../src/replication/peers/peer-frames.ts';
import { PeerRequestError } from '../../src/replication/peers/peer-link.ts';
import { noopPeerTransport } from '../../src/replication/peers/peer-transport.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import {
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseKeyRange,
  stripDatabaseKeyPrefix,
} from '../../src/storage/store/keys.ts';
import type { KeyValueStore } from '../../src/storage/store/store.ts';
import type { ScriptedLogReplica } from './scripted-log.ts';

const silent = { info: () => {}, warn: () => {}, error: () => {} };

export interface SnapshotTransferTestOptions {
  readonly from: ScriptedLogReplica;
  readonly to: ScriptedLogReplica;
  readonly scope?: SnapshotFetchRequest['scope'];
  readonly atLeast?: number;
  readonly settings?: Partial<SnapshotServerSettings>;
  /** The epochs in the logs of both nodes. Default: none are known. */
  readonly epochs?: { readonly from: readonly LeaderEpoch[]; readonly to: readonly LeaderEpoch[] };
  /** The first index in the log of the node that fetches. */
  readonly logStart?: number;
  /** Whether the source knows only the requests of releases before 0.5.0. */
  readonly isSourceOld?: boolean;
  /** Called before each request is answered. */
  readonly before?: (request: SnapshotTransferRequest) => Promise<void>;
}

export interface SnapshotTransferTrace {
  readonly requests: SnapshotTransferRequest[];
  readonly opened: SnapshotManifest[];
  readonly answerBytes: number[];
}

/** Fetches until the target has the state, or gives up. */
export async function transferSnapshot(options: SnapshotTransferTestOptions): Promise<SnapshotTransferTrace> {
  const { from, to, scope = 'changes', before, logStart = 0 } = options;
  const epochs = options.epochs ?? { from: [], to: [] };
  const pointAt = (index: number): RaftSnapshotMetadata => ({
    index: asLogIndex(index),
    term: asRaftTerm(1),
    epochs: epochs.from,
    membership: undefined,
  });
  const done: SnapshotTransferTrace = { requests: [], opened: [], answerBytes: [] };
  const source = new SnapshotServer({
    ...from,
    clock: systemClock,
    log: silent,
    group: () => ({ snapshotMetadataAt: pointAt }),
    settings: { ...snapshotServerDefaults, pieceBytes: 4_000, ...options.settings },
  });
  const warnings: unknown[] = [];
  const shared = {
    ...to,
    self: 'n2',
    log: { ...silent, warn: (detail: unknown) => warnings.push(detail) },
    group: (): Pick<RaftGroup, 'installSnapshot' | 'snapshotMetadataAt' | 'status'> => ({
      status: () => {
        const applied = to.catalog.appliedIndex();
        const status = { applied, commit: applied, fencedOut: scope === 'whole', members: [] };
        return { ...status, epochs: epochs.to, lastIndex: applied } as never;
      },
      snapshotMetadataAt: (index) => (index < logStart ? undefined : pointAt(index)),
      installSnapshot: async (_state, operations) => {
        await to.store.commit(operations);
        return () => {};
      },
    }),
  };
  const target = new SnapshotFetcher({
    ...shared,
    clock: systemClock,
    planInstall: (snapshot) => planClusterSnapshotInstall(shared, snapshot),
    message: clusterSnapshotPeerRequest,
    transport: {
      ...noopPeerTransport,
      request: async (_peer, _kind, bytes) => {
        const request = clusterSnapshotPeerRequest.request.decode(concatMessageBuffers(bytes));
        if (options.isSourceOld === true) refuseAsOldRelease(request);
        done.requests.push(request);
        await before?.(request);
        const response = await source.serve('n2', request);
        done.answerBytes.push(response.length);
        const parsed = () => JSON.parse(Buffer.from(response).toString()) as SnapshotManifest;
        if (request.op === 'begin' || (request.op === 'open' && request.isProbe !== true)) done.opened.push(parsed());
        if (request.op === 'list') {
          const manifest = done.opened.pop()!;
          done.opened.push({ ...manifest, databases: [...manifest.databases, ...parsed().databases] });
        }
        return response;
      },
    },
  });
  target.need({ from: 'n1', atLeast: options.atLeast ?? from.catalog.appliedIndex(), scope });
  await target.idle();
  await target.close();
  await source.close();
  return done;
}

function refuseAsOldRelease(request: SnapshotTransferRequest): void {
  expect(['open', 'next', 'contents']).toContain(request.op);
  if (request.op === 'open' && request.atLeast === Number.MAX_SAFE_INTEGER)
    throw new PeerRequestError('refused', 'not_delivered', 'it has not applied so much');
}

/** Every record of a database, by its key; long values by their digest. */
export async function dumpDatabaseRecords(
  { databases, store }: { readonly databases: Databases; readonly store: KeyValueStore },
  name: string,
): Promise<Record<string, string>> {
  const records: Record<string, string> = {};
  for await (const entries of store.scan(databaseKeyRange(databases.numberOf(name)))) {
    // Each replica notes its own runs in the chapters.
    for (const { key, value } of entries.filter(({ key }) => databaseKeyKindOf(key) !== databaseKeyKinds.chapters))
      records[Buffer.from(stripDatabaseKeyPrefix(key)).toString('latin1')] =
        value.length > 1_000 ? sha256Digest128(value) : Buffer.from(value).toString('latin1');
  }
  return records;
}
