/** A check that has never failed proves nothing. So each law has a bug in the product, and a plan in which the bug breaks that law. */

import { failure, toUnknownOutcomeError } from '../../../src/core/errors/errors.ts';
import { AuditTrail } from '../../../src/core/runtime/audit-trail.ts';
import { PullFromPeersProgress } from '../../../src/replication/cluster/copy-progress-tracker.ts';
import { StrategySwitchManager } from '../../../src/replication/cluster/switching/switch-manager.ts';
import { ReplicationScheduler } from '../../../src/replication/replicator/scheduler.ts';
import { ReplicationWriteFailureCollector } from '../../../src/replication/replicator/write-result-collector.ts';
import { PreviousWrites } from '../../../src/sdk/client/documents/previous-writes.ts';
import { DeviceReplicaPageIndex } from '../../../src/sdk/device/core/pages.ts';
import { DeviceReplica } from '../../../src/sdk/device/storage/device-replica.ts';
import { BucketConnection } from '../../../src/server/bucket/bucket-connection.ts';
import { BucketMonitor } from '../../../src/server/bucket/bucket-monitor.ts';
import { handleGetBackup } from '../../../src/server/http/endpoints/backup.ts';
import { SocketCall } from '../../../src/server/http/exchange/socket-call.ts';
import { RecentDeletions } from '../../../src/storage/database/admission/recent-deletions.ts';
import { ConflictPolicyChooser } from '../../../src/storage/database/conflicts/conflict-policy.ts';
import { Database } from '../../../src/storage/database/database.ts';
import { Databases } from '../../../src/storage/database/databases.ts';
import { ReplicaChangesFeed } from '../../../src/storage/database/feed/replica-feed.ts';
import { AttachmentBlobStore } from '../../../src/storage/database/storage/blobs.ts';
import { DatabaseCompactor } from '../../../src/storage/database/storage/compaction.ts';
import { WriteBatch } from '../../../src/storage/database/writing/write-batch.ts';
import { ReplacedValues } from '../../../src/storage/store/replaced-values.ts';
import { readBucketReferences } from '../../../src/tools/backup/points/bucket-references.ts';
import { PointArchive } from '../../../src/tools/backup/points/point-archive.ts';
import { RestoreJournal } from '../../../src/tools/backup/restore/journal.ts';
import { OlderStates } from '../../../src/tools/backup/restore/older-states.ts';
import { RestoreRequestSender } from '../../../src/tools/backup/restore/request-sender.ts';
import { DatabaseRightsRestorer } from '../../../src/tools/backup/restore/rights-restorer.ts';
import { LevelDbDisk } from '../machines/disks.ts';
import { type Law, laws } from '../model/broken-promise.ts';
import { changingEdits, isCalledBy, type PlantedBug, replacing } from './plant.ts';

/** Steps of one kind, with the seeds from 1 on. */
const repeated = (kind: string, count: number, delayMs: number) =>
  Array.from({ length: count }, (_, at) => `${kind}:${at + 1}+${delayMs}`).join(' ');
/** Each of these steps ends before the next one begins. */
const [edits, deletions] = [repeated('write', 6, 2_500), repeated('delete', 2, 2_500)];

/** Bugs share plans, because each plan also runs without a bug. Most seeds have one node, which costs least. */
const plans = {
  singleLeader: `28 ${edits} attach:1+2500 attach:2+2500 transact:1+0 trespass:1+0 ${deletions}`,
  merging: `92 ${edits} device:1+0 device:2+0 delete:1+10000 delete:2+2500`,
  lastWriteWins: `157 ${edits}`,
  validated: `54 cut:4+0 ${repeated('write', 12, 50)}`,
  threeNodes: `147 ${edits} delete:1+2500`,
  checks: `147 cut:4+0 ${repeated('write', 6, 50)} ${repeated('check', 6, 500)}`,
  readers: `28 query:1+0 poll-feed:1+0 ${edits}`,
  device: `28 type-title:1+0 ${edits}`,
  tabs: '28 two-tabs:1+0 two-tabs:2+2500',
  fields: `147 edit-fields:9+0 cut:4+2500 ${repeated('edit-fields', 12, 100)}`,
  list: '28 clear-list:1+0',
  writtenAnew: '28 restore-over-new:1+0',
  purges: `28 ${edits} purge:1+2500 purge:2+0 purge:3+0`,
  replications: '28 replicate:1+0 replicate:2+0 replicate:3+0',
  import: '28 import:1+0',
  erasure: '28 erase-person:1+0',
  quota: `165 ${repeated('fill-quota', 8, 500)}`,
  backup: '28 backup:1+0 overwrite:1+0 write:1+30000 write:2+0',
  slowBackup: '28 read-slowly:1+0',
  points: '28 keep-points:1+0',
  rebuild: '28 rebuild:5+0',
  bucket: '28 sweep-bucket:1+0 share-bucket:1+0',
  sockets: '65026 keep-writing:1+0',
  switch: '28 switch:1+0 switch:2+2500',
  outage: `28 ${edits} ${repeated('fail-bucket', 3, 2_500)}`,
};

const bugsByLaw: Readonly<Record<Law, readonly [PlantedBug, ...PlantedBug[]]>> = {
  'acknowledged writes stay': [
    {
      name: 'conflict-overwrites',
      plan: plans.singleLeader,
      plant: changingEdits(({ id }, batch) => ({ base: batch.liveWinner(id) })),
    },
    {
      name: 'tabs-count-as-one',
      plan: plans.tabs,
      plant: replacing(DeviceReplica, 'writeContext', ({ real }, told) => ({ ...real(told), tab: 'any' })),
    },
    {
      name: 'restore-replaces-new-documents',
      plan: plans.writtenAnew,
      plant: replacing(OlderStates, 'findWrittenAnew', async () => new Set<string>()),
    },
    {
      name: 'last-write-loses',
      plan: plans.lastWriteWins,
      plant: replacing(WriteBatch, 'setHead', ({ real, self }, id, head) => {
        const former = self.head(id);
        real(id, head && former?.deleted === false ? { ...head, body: former.body } : head);
      }),
    },
  ],
  'refused writes do not appear': [
    {
      name: 'stored-transaction-is-refused',
      plan: plans.singleLeader,
      plant: replacing(Database, 'transact', async ({ real }, ...given) => {
        await real(...given);
        throw failure('conflict', 'Document update conflict.');
      }),
    },
  ],
  'deleted revisions stay deleted': [
    {
      name: 'tombstone-is-not-stored',
      plan: plans.singleLeader,
      plant: replacing(WriteBatch, 'setHead', ({ real }, id, head) => {
        if (!head?.deleted) real(id, head);
      }),
    },
    {
      name: 'deletion-merges-as-no-change',
      plan: plans.merging,
      plant: changingEdits(({ deleted, id }, batch) => (deleted ? { deleted: false, body: batch.head(id)!.body } : {})),
    },
  ],
  'purged revisions are gone': [
    {
      name: 'purge-leaves-head',
      plan: plans.purges,
      plant: replacing(WriteBatch, 'setHead', ({ real }, id, head) => head && real(id, head)),
    },
  ],
  'contents stay as written': [
    {
      name: 'attachment-buffer-is-reused',
      plan: plans.singleLeader,
      plant: replacing(AttachmentBlobStore, 'read', async function* ({ real }, ...given) {
        for await (const chunk of real(...given)) yield Buffer.from(chunk).fill(0, 0, 1);
      }),
    },
  ],
  'fields merge by their rules': [
    {
      name: 'replica-ignores-field-rules',
      plan: plans.fields,
      plant: replacing(Database, 'fieldRules', ({ real }) => real() && {}),
    },
    {
      name: 'deletion-ends-only-its-side',
      plan: plans.list,
      plant: replacing(WriteBatch, 'setFieldVersions', ({ real }, id, revision, text) =>
        real(id, revision, text?.replace('"isDeletion":true', '"isDeletion":false')),
      ),
    },
  ],
  'nobody conflicts with their own edits': [
    {
      name: 'device-forgets-its-saves',
      plan: plans.device,
      plant: replacing(DeviceReplica, 'save', ({ real, self }, { id, rev, seen, wanted }, check) => {
        Object.assign(self.pages.entry(id), { ownWrites: undefined });
        return real({ id, rev, seen, wanted }, check);
      }),
    },
  ],
  'validation holds': [
    {
      name: 'node-merges-unvalidated',
      plan: plans.validated,
      plant: replacing(ConflictPolicyChooser, 'inForce', ({ self }) => self.chosen),
    },
  ],
  'transactions are whole': [
    {
      name: 'transaction-fails-halfway',
      plan: plans.singleLeader,
      plant: replacing(Database, 'transact', async ({ real }, { edits, reads }, options) => {
        await real({ edits: edits.slice(0, 1), reads }, options);
        throw toUnknownOutcomeError(failure('service_unavailable', 'The leader has changed.'));
      }),
    },
  ],
  'replicas agree': [
    {
      name: 'leaders-copy-no-deletions',
      plan: plans.threeNodes,
      plant: replacing(Database, 'insert', ({ real }, revisions, options) => {
        const live = revisions.filter(({ deleted }) => !deleted);
        return real(live, options);
      }),
    },
  ],
  'lag is no difference': [
    {
      name: 'check-waits-for-no-copy',
      plan: plans.checks,
      plant: replacing(PullFromPeersProgress, 'catchUpWith', async () => []),
    },
  ],
  'synced clients agree': [
    {
      name: 'device-skips-documents-of-others',
      plan: plans.device,
      plant: replacing(DeviceReplicaPageIndex, 'plan', ({ real, self }, { entries = [], ...change }, epoch) =>
        real({ ...change, entries: entries.filter(({ id, unsent }) => unsent || self.entries.has(id)) }, epoch),
      ),
    },
  ],
  'a replication copies or names each document': [
    {
      name: 'replication-forgets-refused-write',
      plan: plans.replications,
      plant: replacing(ReplicationWriteFailureCollector, 'refuse', () => {}),
    },
  ],
  'a replication ends with its document': [
    {
      name: 'scheduler-keeps-removed-job',
      plan: plans.replications,
      plant: replacing(ReplicationScheduler, 'remove', async () => {}),
    },
  ],
  'an import changes only the edited cells': [
    {
      name: 'update-stores-numbers-as-text',
      plan: plans.import,
      plant: changingEdits(({ author, base, body }) => {
        const quoted = String(Buffer.from(body)).replace(/":(\d+)/g, '":"$1"');
        return author?.isAdmin && base ? { body: Buffer.from(quoted) } : {};
      }),
    },
  ],
  'feeds skip nothing': [
    {
      name: 'feed-resumes-at-its-end',
      plan: plans.readers,
      plant: replacing(Database, 'changes', ({ real, self }, query) =>
        real(query.since === '0' ? query : { ...query, since: self.currentSequence() }),
      ),
    },
  ],
  'indexes equal a scan': [
    {
      name: 'built-index-counts-as-current',
      plan: plans.readers,
      plant: replacing(ReplicaChangesFeed, 'hasAll', (_, indexed) => indexed !== undefined),
    },
  ],
  'rights hold': [
    {
      name: 'members-are-not-stored',
      plan: plans.singleLeader,
      plant: replacing(Database, 'setSecurity', ({ real }, security) =>
        real({ ...security, members: { names: [], roles: [] } }),
      ),
    },
    {
      name: 'rebuild-leaves-sign-up-open',
      plan: plans.rebuild,
      plant: replacing(RestoreJournal, 'closeSignUp', async () => {}),
    },
    {
      name: 'socket-calls-run-as-admin',
      plan: plans.sockets,
      plant: replacing(SocketCall, 'mustHaveLogin', ({ self }) => {
        self.principal = { ...self.principal, isAdmin: true, roles: ['_admin'] };
      }),
    },
  ],
  'the audit log is whole': [
    {
      name: 'purge-is-not-audited',
      plan: plans.purges,
      plant: replacing(AuditTrail, 'record', ({ real }, change, outcome) => {
        if (!change.action.includes('purge')) real(change, outcome);
      }),
    },
  ],
  'the audit log is true': [
    {
      name: 'change-is-audited-twice',
      plan: plans.singleLeader,
      plant: replacing(AuditTrail, 'run', ({ real }, work, changesOf) => real(() => real(work, changesOf), changesOf)),
    },
  ],
  'erased data is gone': [
    {
      name: 'erasure-skips-compaction',
      plan: plans.erasure,
      plant: replacing(DatabaseCompactor, 'compactFully', async () => true),
    },
  ],
  'deleting makes room': [
    {
      name: 'quota-counts-old-bodies',
      plan: plans.quota,
      plant: replacing(DatabaseCompactor, 'request', () => undefined),
    },
  ],
  'a backup shows one moment': [
    {
      name: 'snapshot-forgets-replaced-values',
      plan: plans.slowBackup,
      plant: replacing(ReplacedValues, 'keep', () => {}),
    },
    {
      name: 'backup-reads-live-store',
      plan: plans.slowBackup,
      plant: replacing(LevelDbDisk, 'open', async ({ real }) => {
        const store = await real();
        store.snapshot = () => ({ get: store.get.bind(store), scan: store.scan.bind(store), close: async () => {} });
        return store;
      }),
    },
  ],
  'a backup names its gaps': [
    {
      name: 'backup-omits-last-database',
      plan: plans.backup,
      plant: replacing(Databases, 'names', ({ real }) => (isCalledBy(handleGetBackup) ? real().slice(0, -1) : real())),
    },
  ],
  'a restored backup equals its source': [
    {
      name: 'restore-drops-first-of-batch',
      plan: plans.backup,
      plant: replacing(RestoreRequestSender, 'write', ({ real }, documents, kind) =>
        real(kind === 'revisions' ? documents.slice(1) : documents, kind),
      ),
    },
    {
      name: 'rebuild-gives-no-rights',
      plan: plans.rebuild,
      plant: replacing(DatabaseRightsRestorer, 'applyRights', async () => {}),
    },
  ],
  'a point equals a full backup': [
    {
      name: 'point-omits-unlisted-changes',
      plan: plans.points,
      plant: replacing(WriteBatch, 'recordUnlistedChange', () => {}),
    },
  ],
  'points stay whole': [
    {
      name: 'sweep-ignores-backups',
      plan: plans.bucket,
      plant: replacing(PointArchive, 'readTables', ({ real }, manifests, ...rest) =>
        real(isCalledBy(readBucketReferences) ? [] : manifests, ...rest),
      ),
    },
  ],
  'an overwrite goes back': [
    {
      name: 'overwrite-keeps-newer-documents',
      plan: plans.backup,
      plant: replacing(RestoreRequestSender, 'compare', async ({ real }, request) => ({
        ...(await real<object>(request)),
        ids: [],
      })),
    },
  ],
  'only its owner changes a bucket': [
    {
      name: 'upload-ignores-owner',
      plan: plans.bucket,
      plant: replacing(BucketMonitor, 'mayUpload', async () => true),
    },
  ],
  'a switch ends': [
    {
      name: 'nobody-leads-switch',
      plan: plans.switch,
      plant: replacing(StrategySwitchManager, 'start', () => {}),
    },
  ],
  'the cluster recovers': [
    {
      name: 'bucket-outage-never-ends',
      plan: plans.outage,
      plant: replacing(BucketConnection, 'probeRead', ({ real, self }, read) =>
        self.outage ? Promise.reject(self.outage) : real(read),
      ),
    },
  ],
  'no request gets 500': [
    {
      name: 'intact-attachment-fails-checksum',
      plan: plans.singleLeader,
      plant: replacing(Database, 'storeBlob', () => Promise.reject(failure('damaged_data', 'The checksum is wrong.'))),
    },
  ],
  'nodes log no error': [
    {
      name: 'background-measurement-fails',
      plan: plans.quota,
      plant: replacing(RecentDeletions, 'countedAfter', () => {
        throw new TypeError('The list of days is empty.');
      }),
    },
  ],
  'nothing throws unexpectedly': [
    {
      name: 'rejection-has-no-handler',
      plan: plans.singleLeader,
      plant: replacing(PreviousWrites, 'write', ({ real }, ...given) => {
        const written = real(...given);
        // `finally` makes a second promise, which rejects too.
        void written.finally(() => {});
        return written;
      }),
    },
  ],
};

export const plantedBugs = laws.flatMap((law) => bugsByLaw[law].map((bug) => ({ ...bug, law })));
