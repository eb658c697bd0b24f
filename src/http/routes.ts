/** Every endpoint of the node: its path, its methods, who may use it, and which handler answers. */

import { failure } from '../errors/errors.ts';
import { type Listed, listByQueries, listDocuments } from './endpoints/all-documents.ts';
import { compareReplicas } from './endpoints/anti-entropy.ts';
import { deleteAttachment, putAttachment, readAttachment } from './endpoints/attachments.ts';
import { backUp, confirmBackup } from './endpoints/backup.ts';
import { readBulk } from './endpoints/bulk-reading.ts';
import { writeBulk } from './endpoints/bulk-writing.ts';
import { changes } from './endpoints/changes.ts';
import { changeCluster, deleteInCluster, showCluster } from './endpoints/cluster.ts';
import { collaborate, issueEditorToken } from './endpoints/collaborate.ts';
import { settleConflict, showConflicts } from './endpoints/conflicts.ts';
import { leadFromFauxton, serveConsole } from './endpoints/console.ts';
import {
  createDatabase,
  deleteDatabase,
  describeDatabase,
  setReplication,
  showReplication,
} from './endpoints/database.ts';
import { allDatabases, databasesInfo, databaseUpdates } from './endpoints/databases.ts';
import { readDocument } from './endpoints/document-reading.ts';
import { copyDocument, deleteDocument, postDocument, putDocument } from './endpoints/document-writing.ts';
import { hearGraves } from './endpoints/graves.ts';
import { mayWrite } from './endpoints/may-write.ts';
import { metrics } from './endpoints/metrics.ts';
import { news } from './endpoints/news.ts';
import { changeNode, showNode } from './endpoints/node-info.ts';
import { live, ready } from './endpoints/probes.ts';
import { decideQuarantine, showQuarantine } from './endpoints/quarantine.ts';
import { activeTasks, replicate, scheduler, tryReplication } from './endpoints/replications.ts';
import { restoreDocuments, storePiece } from './endpoints/restore.ts';
import { missingRevisions, revisionsDifference } from './endpoints/revisions.ts';
import { clusterState, membership, setUpCluster, up, uuids, welcome } from './endpoints/root.ts';
import { closeSession, openSession, showSession } from './endpoints/session.ts';
import {
  cleanUpViews,
  compact,
  ensureFullCommit,
  purge,
  purgedInfos,
  setPurgedInfosLimit,
  setRevisionsLimit,
  setSecurity,
  showPurgedInfosLimit,
  showRevisionsLimit,
  showSecurity,
} from './endpoints/settings.ts';
import { invite, join, leaveShared, listShared, setRight, showPeople, withdraw } from './endpoints/sharing.ts';
import { signUp } from './endpoints/sign-up.ts';
import { cancelSwitch } from './endpoints/switching.ts';
import { sync } from './endpoints/sync.ts';
import { transact } from './endpoints/transactions.ts';
import { describeViews, queryView, refuseTemporaryView } from './endpoints/views.ts';
import type { Exchange } from './exchange/exchange.ts';
import { explain } from './mango/explain.ts';
import { find } from './mango/find.ts';
import { deleteIndex, listIndexes, postIndex } from './mango/index-endpoints.ts';
import type { DatabaseEndpoint, DocumentEndpoint, Methods, Routes, ServerEndpoint } from './request/router.ts';

function methodsOf<Endpoint extends { readonly level: string; readonly handle: unknown }>(
  level: Endpoint['level'],
  handlers: Readonly<Record<string, Endpoint['handle']>>,
): Methods<Pick<Endpoint, 'level' | 'handle'>> {
  return new Map(Object.entries(handlers).map(([method, handle]) => [method, { level, handle }]));
}

const server = methodsOf<ServerEndpoint>;
const database = methodsOf<DatabaseEndpoint>;
const document = methodsOf<DocumentEndpoint>;

/** A setting needs a higher level to change it than to read it. */
function setting(show: DatabaseEndpoint['handle'], change: DatabaseEndpoint['handle']): Methods<DatabaseEndpoint> {
  return new Map([...database('list', { GET: show }), ...database('database_admin', { PUT: change })]);
}

function refusing(...why: Parameters<typeof failure>): Methods<DatabaseEndpoint> {
  const refuse = (): never => {
    throw failure(...why);
  };
  return database('list', { GET: refuse, POST: refuse });
}

const search = refusing('not_implemented', 'Search indexes are not offered by this node yet.');

/** CouchDB plans to remove show, list, update and rewrite functions, so they do not exist here. */
const gone = database('document', { GET: missing, POST: missing, PUT: missing, DELETE: missing });

/** A plain `missing` would make the client look for a document. */
const partitions = refusing('not_found', 'Databases have no partitions on this node.');

function missing(): never {
  throw failure('not_found', 'missing');
}

/** One list, or several below `queries`. */
function lists(listed: Listed): Methods<DatabaseEndpoint> {
  const list: DatabaseEndpoint['handle'] = (exchange, target) =>
    isQueries(exchange) ? listByQueries(exchange, target, listed) : listDocuments(exchange, target, listed);
  return database('list', { GET: list, POST: list });
}

function isQueries(exchange: Exchange): boolean {
  const rest = exchange.segments.slice(2).join('/');
  if (rest === 'queries' && exchange.method !== 'POST') throw failure('method_not_allowed', 'Only POST allowed');
  if (rest !== '' && rest !== 'queries') return missing();
  return rest === 'queries';
}

export const routes: Routes = {
  root: server('anyone', { GET: welcome }),
  server: new Map([
    ['_up', server('anyone', { GET: up })],
    ['_console', server('anyone', { GET: serveConsole })],
    ['_utils', server('anyone', { GET: leadFromFauxton })],
    ['_uuids', server('anyone', { GET: uuids })],
    ['_membership', server('admin', { GET: membership })],
    ['_cluster_setup', server('admin', { GET: clusterState, POST: setUpCluster })],
    ['_all_dbs', server('admin', { GET: allDatabases })],
    ['_dbs_info', server('admin', { GET: databasesInfo, POST: databasesInfo })],
    ['_db_updates', server('admin', { GET: databaseUpdates, POST: databaseUpdates })],
    [
      '_session',
      new Map([
        ...server('anyone', { GET: showSession }),
        ...server('nobody_asked', { POST: openSession, DELETE: closeSession }),
      ]),
    ],
    ['_news', server('anyone', { POST: news })],
    ['_shared', server('anyone', { GET: listShared, DELETE: leaveShared })],
    ['_backup', server('admin', { GET: backUp, POST: confirmBackup })],
    ['_replicate', server('admin', { POST: replicate })],
    ['_scheduler', server('admin', { GET: scheduler, POST: tryReplication })],
    ['_active_tasks', server('admin', { GET: activeTasks })],
    ['_node', server('admin', { GET: showNode, PUT: changeNode, DELETE: changeNode })],
    ['_cluster', server('admin', { GET: showCluster, POST: changeCluster, DELETE: deleteInCluster })],
  ]),
  unlessDatabase: new Map([
    ['livez', server('anyone', { GET: live })],
    ['readyz', server('anyone', { GET: ready })],
    ['metrics', server('metrics', { GET: metrics })],
  ]),
  // Server admins, and for a shared database its maker and its managers. The handlers check that.
  databaseName: server('anyone', { PUT: createDatabase, DELETE: deleteDatabase }),
  database: new Map([...database('list', { GET: describeDatabase }), ...database('document', { POST: postDocument })]),
  inDatabase: new Map([
    ['_all_docs', lists('all')],
    ['_design_docs', lists('design')],
    ['_local_docs', lists('local')],
    ['_changes', database('list', { GET: changes, POST: changes })],
    ['_sync', database('list', { POST: sync })],
    ['_may_write', database('list', { POST: mayWrite })],
    ['_bulk_docs', database('document', { POST: writeBulk })],
    ['_transact', database('list', { POST: transact })],
    ['_bulk_get', database('document', { POST: readBulk })],
    ['_revs_diff', database('list', { POST: revisionsDifference })],
    ['_missing_revs', database('list', { POST: missingRevisions })],
    ['_security', setting(showSecurity, setSecurity)],
    ['_people', new Map([...database('list', { GET: showPeople }), ...database('signed_in', { PUT: setRight })])],
    ['_invitations', database('signed_in', { PUT: invite, DELETE: withdraw })],
    ['_join', database('signed_in', { POST: join })],
    [
      '_replication',
      new Map([...setting(showReplication, setReplication), ...database('server_admin', { DELETE: cancelSwitch })]),
    ],
    ['_revs_limit', setting(showRevisionsLimit, setRevisionsLimit)],
    ['_purged_infos_limit', setting(showPurgedInfosLimit, setPurgedInfosLimit)],
    ['_purged_infos', database('list', { GET: purgedInfos })],
    ['_purge', database('server_admin', { POST: purge })],
    ['_restore', database('server_admin', { POST: restoreDocuments, PUT: storePiece })],
    ['_quarantine', database('database_admin', { GET: showQuarantine, POST: decideQuarantine })],
    ['_conflicts', database('list', { GET: showConflicts, POST: settleConflict })],
    ['_collaborate', database('document', { GET: collaborate, POST: issueEditorToken })],
    ['_graves', database('document', { POST: hearGraves })],
    ['_compact', database('database_admin', { POST: compact })],
    ['_anti_entropy', database('database_admin', { POST: compareReplicas })],
    ['_view_cleanup', database('database_admin', { POST: cleanUpViews })],
    ['_ensure_full_commit', database('list', { POST: ensureFullCommit })],
    ['_find', database('list', { POST: find })],
    ['_explain', database('list', { POST: explain })],
    ['_index', database('list', { GET: listIndexes, POST: postIndex, DELETE: deleteIndex })],
    ['_partition', partitions],
    ['_temp_view', database('document', { GET: refuseTemporaryView, POST: refuseTemporaryView })],
    ['_shards', gone],
    ['_sync_shards', gone],
  ]),
  open: new Set([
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
  signUp,
  document: document('document', {
    GET: readDocument,
    PUT: putDocument,
    DELETE: deleteDocument,
    COPY: copyDocument,
  }),
  attachment: document('document', { GET: readAttachment, PUT: putAttachment, DELETE: deleteAttachment }),
  inDesign: new Map([
    ['_view', database('list', { GET: queryView, POST: queryView })],
    ['_info', database('list', { GET: describeViews })],
    ['_search', search],
    ['_nouveau', search],
    ['_show', gone],
    ['_list', gone],
    ['_update', gone],
    ['_rewrite', gone],
  ]),
};
