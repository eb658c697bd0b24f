/** The route table of the HTTP API, which app.ts gives to the router: each path's methods, access level and handler. */

import { failure } from '../../core/errors/errors.ts';
import { handleMultiDatabaseChangeFeed } from '../sync/news-endpoint.ts';
import { handleDeviceSync } from '../sync/pull-endpoint.ts';
import { handleTemplateUpdates } from '../sync/template-endpoint.ts';
import { type AllDocsScope, handleAllDocs } from './endpoints/all-documents.ts';
import { handleRunAntiEntropy } from './endpoints/anti-entropy.ts';
import { handleDeleteAttachment, handleGetAttachment, handlePutAttachment } from './endpoints/attachments.ts';
import { handleConfirmBackup, handleGetBackup } from './endpoints/backup.ts';
import { handleBackupChanges } from './endpoints/backup-changes.ts';
import {
  handleForgetBackupTarget,
  handleListBackupTargets,
  handleReportBackupPoint,
  handleReportBackupVerification,
} from './endpoints/backup-targets.ts';
import { handleBucketMaintenance } from './endpoints/bucket-maintenance.ts';
import { handleBulkGet } from './endpoints/bulk-reading.ts';
import { handleBulkDocs } from './endpoints/bulk-writing.ts';
import { handleChangesFeed } from './endpoints/changes.ts';
import { handleClusterPostRequest, handleDeleteClusterNode, handleGetClusterStatus } from './endpoints/cluster.ts';
import { handleListWriteRefusals } from './endpoints/cluster-monitoring.ts';
import { handleIssueEditorToken, handleLiveEditing } from './endpoints/collaborate.ts';
import { handleListConflicts, handleResolveConflict } from './endpoints/conflicts.ts';
import { handleConsoleAssets, handleFauxtonRedirect } from './endpoints/console.ts';
import {
  handleCreateDatabase,
  handleDeleteDatabase,
  handleGetDatabaseInfo,
  handleGetReplicationSettings,
  handleSetReplicationSettings,
} from './endpoints/database.ts';
import { handleDatabasesInfo, handleDatabaseUpdatesFeed, handleListDatabases } from './endpoints/databases.ts';
import { handlePatchDocument } from './endpoints/document-patching.ts';
import { handleGetDocument } from './endpoints/document-reading.ts';
import {
  handleCopyDocument,
  handleDeleteDocument,
  handlePostDocument,
  handlePutDocument,
} from './endpoints/document-writing.ts';
import { handlePullDocumentGrave } from './endpoints/graves.ts';
import { handleWritePermissionCheck } from './endpoints/may-write.ts';
import { handlePrometheusMetrics } from './endpoints/metrics.ts';
import { handleChangeNodeConfig, handleGetNodeInfo } from './endpoints/node-info.ts';
import { handleCreateResetCode, handleResetPassword } from './endpoints/password-reset.ts';
import { handleLivenessProbe, handleReadinessProbe } from './endpoints/probes.ts';
import { handleDecideQuarantinedRevs, handleListQuarantinedRevs } from './endpoints/quarantine.ts';
import {
  handleCheckStep,
  handleGetCheckRecord,
  handleReadOddLeaf,
  handleRecordCheckOutcome,
  handleRepairReplica,
} from './endpoints/replica-check.ts';
import {
  handleActiveTasks,
  handleReplicate,
  handleReplicationDryRun,
  handleReplicationScheduler,
} from './endpoints/replications.ts';
import { handleRestoreChunkUpload, handleRestoreFromBackup } from './endpoints/restore.ts';
import { handleMissingRevs, handleRevsDiff } from './endpoints/revs-diff.ts';
import {
  handleGetClusterSetup,
  handleGetMembership,
  handleGetUuids,
  handlePostClusterSetup,
  handleRootWelcome,
  handleUpCheck,
} from './endpoints/root.ts';
import { handleGetSession, handleLogin, handleLogout } from './endpoints/session.ts';
import {
  handleCompact,
  handleEnsureFullCommit,
  handleGetPurgedInfos,
  handleGetPurgedInfosLimit,
  handleGetRevsLimit,
  handleGetSecurity,
  handlePurge,
  handleSetPurgedInfosLimit,
  handleSetRevsLimit,
  handleSetSecurity,
  handleViewCleanup,
} from './endpoints/settings.ts';
import {
  handleAcceptInvitation,
  handleCreateInvitation,
  handleLeaveSharedDatabases,
  handleListDatabaseMembers,
  handleListSharedDatabases,
  handleRevokeInvitation,
  handleSetDatabaseTitle,
  handleSetUserRightOnDatabase,
} from './endpoints/sharing.ts';
import { handleSignUp } from './endpoints/sign-up.ts';
import { handleCancelStrategySwitch } from './endpoints/switching.ts';
import { handleTransaction } from './endpoints/transactions.ts';
import { handleQueryView, handleUnsupportedTempView, handleViewIndexInfo } from './endpoints/views.ts';
import { handleMangoExplain } from './mango/explain.ts';
import { handleMangoFind } from './mango/find.ts';
import { handleDeleteIndex, handleListIndexes, handlePostIndex } from './mango/index-endpoints.ts';
import {
  type DatabaseLevelEndpoint,
  type DocumentLevelEndpoint,
  type EndpointsByMethod,
  type HttpRouteTable,
  refuseMethod,
  type ServerLevelEndpoint,
} from './request/router.ts';
import { handleCallSocketUpgrade } from './socket/call-upgrade.ts';

function methodsOf<Endpoint extends { readonly level: string; readonly handle: unknown }>(
  level: Endpoint['level'],
  handlers: Readonly<Record<string, Endpoint['handle']>>,
): EndpointsByMethod<Pick<Endpoint, 'level' | 'handle'>> {
  return new Map(Object.entries(handlers).map(([method, handle]) => [method, { level, handle }]));
}

const server = methodsOf<ServerLevelEndpoint>;
const database = methodsOf<DatabaseLevelEndpoint>;
const document = methodsOf<DocumentLevelEndpoint>;

/** @param paths the handlers by method, for each rest of the path after the first segment */
function serverWithSubpaths(
  level: ServerLevelEndpoint['level'],
  paths: Readonly<Record<string, Readonly<Record<string, ServerLevelEndpoint['handle']>>>>,
): EndpointsByMethod<ServerLevelEndpoint> {
  const byPath = new Map(Object.entries(paths));
  const handlerOf =
    (method: string): ServerLevelEndpoint['handle'] =>
    (exchange) => {
      const handlers = byPath.get(exchange.segments.slice(1).join('/')) ?? throwMissing();
      const handle = handlers[method];
      if (handle !== undefined) return handle(exchange);
      refuseMethod(exchange, Object.keys(handlers));
    };
  const methods = Object.values(paths).flatMap(Object.keys);
  return server(level, Object.fromEntries(methods.map((method) => [method, handlerOf(method)])));
}

/** A setting needs a higher level to change it than to read it. */
function settingEndpoint(
  show: DatabaseLevelEndpoint['handle'],
  change: DatabaseLevelEndpoint['handle'],
): EndpointsByMethod<DatabaseLevelEndpoint> {
  return new Map([...database('list', { GET: show }), ...database('database_admin', { PUT: change })]);
}

function refusingEndpoint(...why: Parameters<typeof failure>): EndpointsByMethod<DatabaseLevelEndpoint> {
  const refuse = (): never => {
    throw failure(...why);
  };
  return database('list', { GET: refuse, POST: refuse });
}

const search = refusingEndpoint('not_implemented', 'Search indexes are not offered by this node yet.');

/** CouchDB plans to remove show, list, update and rewrite functions, so they do not exist here. */
const gone = database('document', { GET: throwMissing, POST: throwMissing, PUT: throwMissing, DELETE: throwMissing });

/** A plain "missing" would make the client look for a document. */
const partitions = refusingEndpoint('not_found', 'Databases have no partitions on this node.');

function throwMissing(): never {
  throw failure('not_found', 'missing');
}

function listEndpoint(scope: AllDocsScope): EndpointsByMethod<DatabaseLevelEndpoint> {
  const list: DatabaseLevelEndpoint['handle'] = (exchange, target) => handleAllDocs(exchange, target, scope);
  return database('list', { GET: list, POST: list });
}

export const httpRoutes: HttpRouteTable = {
  root: server('anyone', { GET: handleRootWelcome }),
  server: new Map([
    ['_up', server('anyone', { GET: handleUpCheck })],
    ['_console', server('anyone', { GET: handleConsoleAssets })],
    ['_utils', server('anyone', { GET: handleFauxtonRedirect })],
    ['_uuids', server('anyone', { GET: handleGetUuids })],
    ['_membership', server('admin', { GET: handleGetMembership })],
    ['_cluster_setup', server('admin', { GET: handleGetClusterSetup, POST: handlePostClusterSetup })],
    ['_all_dbs', server('admin', { GET: handleListDatabases })],
    ['_dbs_info', server('admin', { GET: handleDatabasesInfo, POST: handleDatabasesInfo })],
    ['_db_updates', server('admin', { GET: handleDatabaseUpdatesFeed, POST: handleDatabaseUpdatesFeed })],
    ['_template_updates', server('admin', { GET: handleTemplateUpdates })],
    [
      '_session',
      new Map([
        ...server('anyone', { GET: handleGetSession }),
        ...server('nobody_asked', { POST: handleLogin, DELETE: handleLogout }),
      ]),
    ],
    ['_reset_code', server('admin', { POST: handleCreateResetCode })],
    ['_reset_password', server('anyone', { POST: handleResetPassword })],
    ['_calls', server('anyone', { GET: handleCallSocketUpgrade })],
    ['_news', server('anyone', { POST: handleMultiDatabaseChangeFeed })],
    ['_shared', server('anyone', { GET: handleListSharedDatabases, DELETE: handleLeaveSharedDatabases })],
    [
      '_backup',
      serverWithSubpaths('admin', {
        '': { GET: handleGetBackup, POST: handleConfirmBackup },
        changes: { POST: handleBackupChanges },
        targets: { GET: handleListBackupTargets, POST: handleReportBackupPoint, DELETE: handleForgetBackupTarget },
        verified: { POST: handleReportBackupVerification },
      }),
    ],
    [
      '_check',
      serverWithSubpaths('admin', {
        '': { GET: handleGetCheckRecord, POST: handleRecordCheckOutcome },
        step: { POST: handleCheckStep },
        leaf: { POST: handleReadOddLeaf },
        repair: { POST: handleRepairReplica },
      }),
    ],
    ['_attachments', server('admin', { GET: handleBucketMaintenance, POST: handleBucketMaintenance })],
    ['_replicate', server('admin', { POST: handleReplicate })],
    ['_scheduler', server('admin', { GET: handleReplicationScheduler, POST: handleReplicationDryRun })],
    ['_active_tasks', server('admin', { GET: handleActiveTasks })],
    ['_node', server('admin', { GET: handleGetNodeInfo, PUT: handleChangeNodeConfig, DELETE: handleChangeNodeConfig })],
    [
      '_cluster',
      server('admin', {
        GET: handleGetClusterStatus,
        POST: handleClusterPostRequest,
        DELETE: handleDeleteClusterNode,
      }),
    ],
  ]),
  unlessDatabase: new Map([
    ['livez', server('anyone', { GET: handleLivenessProbe })],
    ['readyz', server('anyone', { GET: handleReadinessProbe })],
    ['metrics', server('metrics', { GET: handlePrometheusMetrics })],
  ]),
  // Server admins, and for a shared database its maker and its managers. The handlers check that.
  databaseName: server('anyone', { PUT: handleCreateDatabase, DELETE: handleDeleteDatabase }),
  database: new Map([
    ...database('list', { GET: handleGetDatabaseInfo }),
    ...database('document', { POST: handlePostDocument }),
  ]),
  inDatabase: new Map([
    ['_all_docs', listEndpoint('all')],
    ['_design_docs', listEndpoint('design')],
    ['_local_docs', listEndpoint('local')],
    ['_changes', database('list', { GET: handleChangesFeed, POST: handleChangesFeed })],
    ['_sync', database('list', { POST: handleDeviceSync })],
    ['_may_write', database('list', { POST: handleWritePermissionCheck })],
    ['_bulk_docs', database('document', { POST: handleBulkDocs })],
    ['_transact', database('list', { POST: handleTransaction })],
    ['_bulk_get', database('document', { POST: handleBulkGet })],
    ['_revs_diff', database('list', { POST: handleRevsDiff })],
    ['_missing_revs', database('list', { POST: handleMissingRevs })],
    ['_security', settingEndpoint(handleGetSecurity, handleSetSecurity)],
    [
      '_people',
      new Map([
        ...database('list', { GET: handleListDatabaseMembers }),
        ...database('signed_in', { PUT: handleSetUserRightOnDatabase }),
      ]),
    ],
    ['_invitations', database('signed_in', { PUT: handleCreateInvitation, DELETE: handleRevokeInvitation })],
    ['_join', database('signed_in', { POST: handleAcceptInvitation })],
    ['_title', database('signed_in', { PUT: handleSetDatabaseTitle })],
    [
      '_replication',
      new Map([
        ...settingEndpoint(handleGetReplicationSettings, handleSetReplicationSettings),
        ...database('server_admin', { DELETE: handleCancelStrategySwitch }),
      ]),
    ],
    ['_revs_limit', settingEndpoint(handleGetRevsLimit, handleSetRevsLimit)],
    ['_purged_infos_limit', settingEndpoint(handleGetPurgedInfosLimit, handleSetPurgedInfosLimit)],
    ['_purged_infos', database('list', { GET: handleGetPurgedInfos })],
    ['_purge', database('server_admin', { POST: handlePurge })],
    ['_restore', database('server_admin', { POST: handleRestoreFromBackup, PUT: handleRestoreChunkUpload })],
    ['_quarantine', database('database_admin', { GET: handleListQuarantinedRevs, POST: handleDecideQuarantinedRevs })],
    ['_refusals', database('database_admin', { GET: handleListWriteRefusals })],
    ['_conflicts', database('list', { GET: handleListConflicts, POST: handleResolveConflict })],
    ['_collaborate', database('document', { GET: handleLiveEditing, POST: handleIssueEditorToken })],
    ['_graves', database('document', { POST: handlePullDocumentGrave })],
    ['_compact', database('database_admin', { POST: handleCompact })],
    ['_anti_entropy', database('database_admin', { POST: handleRunAntiEntropy })],
    ['_view_cleanup', database('database_admin', { POST: handleViewCleanup })],
    ['_ensure_full_commit', database('list', { POST: handleEnsureFullCommit })],
    ['_find', database('list', { POST: handleMangoFind })],
    ['_explain', database('list', { POST: handleMangoExplain })],
    ['_index', database('list', { GET: handleListIndexes, POST: handlePostIndex, DELETE: handleDeleteIndex })],
    ['_partition', partitions],
    ['_temp_view', database('document', { GET: handleUnsupportedTempView, POST: handleUnsupportedTempView })],
    ['_shards', gone],
    ['_sync_shards', gone],
  ]),
  open: new Set([
    '_backup',
    '_check',
    '_attachments',
    '_scheduler',
    '_node',
    '_cluster',
    '_console',
    '_utils',
    '_all_docs',
    '_collaborate',
    '_design_docs',
    '_local_docs',
    '_compact',
    '_conflicts',
    '_index',
    '_invitations',
    '_partition',
    '_people',
    '_temp_view',
    '_shards',
  ]),
  signUp: handleSignUp,
  document: document('document', {
    GET: handleGetDocument,
    PUT: handlePutDocument,
    PATCH: handlePatchDocument,
    DELETE: handleDeleteDocument,
    COPY: handleCopyDocument,
  }),
  attachment: document('document', {
    GET: handleGetAttachment,
    PUT: handlePutAttachment,
    DELETE: handleDeleteAttachment,
  }),
  inDesign: new Map([
    ['_view', database('list', { GET: handleQueryView, POST: handleQueryView })],
    ['_info', database('list', { GET: handleViewIndexInfo })],
    ['_search', search],
    ['_nouveau', search],
    ['_show', gone],
    ['_list', gone],
    ['_update', gone],
    ['_rewrite', gone],
  ]),
};
