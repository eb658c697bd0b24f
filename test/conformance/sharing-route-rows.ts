/**
 * A valid request for each method of each route, and the least right that it needs. `db` stands for a shared database with the
 * content of {@link stock}. A person sends the rows in their order, so those that destroy something come last.
 */

import { sha256 } from './sharing-world.ts';

/** Each need includes those before it. `admin` is the admin of the database, and `server` one of the cluster. */
export const needs = ['nothing', 'login', 'read', 'write', 'manage', 'admin', 'server'] as const;
export type Need = (typeof needs)[number];

export interface Details {
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** In other strategies, a person with the right gets 400. */
  readonly only?: 'single-leader' | 'leaderless';
}

export type Row = readonly [line: string, need: Need, status: number, details?: Details];

/** Every stored value has this word, so an answer without it shows none of them. */
export const markerWord = 'marzipan';
export const rev = `1-${'b'.repeat(32)}`;
const otherRev = `1-${'a'.repeat(32)}`;
/** The removed person has joined with the first one. The second one is open. */
export const secrets = { ended: 'ended', open: 'open', withdrawn: 'withdrawn' };

const _attachments = { file: { content_type: 'text/plain', data: btoa(markerWord) } };
const views = { all: { map: `function (doc) { emit(doc._id, '${markerWord}'); }` } };
const index = { map: { fields: { text: 'asc' } }, reduce: '_count', options: { def: { fields: ['text'] } } };

/** A body for `_bulk_docs`. Each row that changes a document has its own. */
export const stock = {
  new_edits: false,
  docs: [
    ...['doc', 'edited', 'deleted', 'purged', 'torn', 'bare'].map((_id) => ({ _id, _attachments })),
    { _id: 'torn', _rev: otherRev },
    ...['_design/app', '_design/deleted', '_design/bare'].map((_id) => ({ _id, views, _attachments })),
    ...['_design/index', '_design/indexes'].map((_id) => ({ _id, language: 'query', views: { index } })),
  ].map((doc) => ({ _rev: rev, text: markerWord, ...doc })),
};

const body = (body: unknown): Details => ({ body });
const empty = body({});
const keys = body({ keys: ['doc', '_design/app', '_local/kept'] });
const selector = body({ selector: { _id: 'doc' } });
const to = (destination: string): Details => ({ headers: { destination } });
const each = (methods: string, path: string, need: Need, status: number): Row[] =>
  methods.split(' ').map((method) => [`${method} ${path}`, need, status, method === 'GET' ? {} : empty]);
const reading = (need: Need, ...paths: string[]): Row[] => paths.map((path) => [`GET ${path}`, need, 200]);

const ofServer: readonly Row[] = [
  ...reading('nothing', '/', '/_up', '/_uuids', '/_session', '/livez', '/readyz'),
  ['GET /_calls', 'nothing', 426],
  ['GET /_console', 'nothing', 302],
  ['GET /_utils', 'nothing', 302, { headers: { accept: 'text/html' } }],
  ['POST /_session', 'nothing', 200, body({ name: 'root', password: 'word' })],
  ['DELETE /_session', 'nothing', 200],
  ['POST /_reset_code', 'server', 404, body({ name: 'nobody' })],
  ['POST /_reset_password', 'nothing', 400, empty],
  ['POST /_news?timeout=1', 'nothing', 200, body({ databases: ['{db}', '_shared'] })],
  ['GET /_shared', 'login', 200],
  ...reading('server', '/_shared?name={other}', '/metrics', '/_membership', '/_cluster_setup', '/_all_dbs'),
  ...reading('server', '/_dbs_info?limit=1', '/_db_updates', '/_backup?database={db}', '/_active_tasks'),
  ...reading('server', '/_scheduler/jobs', '/_node/_local/_config', '/_cluster', '/_cluster/overview'),
  ...reading('server', '/_templates/_all_docs', '/_templates/_design/leaderless', '/_users/_all_docs'),
  ...reading('server', '/_template_updates?template=leaderless&timeout=0'),
  ['POST /_cluster_setup', 'server', 201, body({ action: 'finish_cluster' })],
  ['POST /_backup', 'server', 200, body({ made_at: '2020-01-01T00:00:00.000Z' })],
  ['POST /_backup/changes', 'server', 200, body({ scope: 'once' })],
  ['POST /_backup/targets', 'server', 200, body({ target: '{db}', made_at: '2020-01-01T00:00:00Z', complete: true })],
  ['POST /_backup/verified', 'server', 200, body({ target: '{db}', damaged: false })],
  ['GET /_check', 'server', 200],
  ['POST /_check', 'server', 200, body({ databases: [], complete: true, differing: [] })],
  ['POST /_check/step', 'server', 200, body({ database: '{db}' })],
  ['POST /_check/leaf', 'server', 400, empty],
  ['POST /_check/repair', 'server', 400, empty],
  ['GET /_backup/targets', 'server', 200],
  ['DELETE /_backup/targets?target={db}', 'server', 200],
  // This cluster has no bucket, and says so only to an admin.
  ['GET /_attachments', 'server', 412],
  ['POST /_attachments/sweep', 'server', 412, body({ steps: [] })],
  ['POST /_dbs_info', 'server', 200, body({ keys: ['{db}'] })],
  ['POST /_db_updates', 'server', 200, empty],
  ['POST /_replicate', 'server', 200, body({ source: '{db}', target: 'copy-{db}', create_target: true })],
  ['POST /_scheduler/trial', 'server', 200, body({ source: '{db}', target: '{db}' })],
  ['PUT /_node/_local/_config/couch_peruser/delete_dbs', 'server', 200, body('false')],
  ['DELETE /_node/_local/_config/couch_peruser/delete_dbs', 'server', 200],
  ['POST /_cluster/promote', 'server', 200, body({ node: 'n1', dry_run: true })],
  ['PUT /_templates/_design/{id}', 'server', 201, empty],
  ['PUT /plain-{id}', 'server', 201],
  ['PUT /{own}', 'login', 201],
];

const reads: readonly Row[] = [
  ...['_all_docs', '_design_docs', '_local_docs'].flatMap((list): Row[] => [
    [`GET /db/${list}?include_docs=true`, 'read', 200],
    [`POST /db/${list}?include_docs=true`, 'read', 200, keys],
    [`POST /db/${list}/queries`, 'read', 200, body({ queries: [{ include_docs: true }] })],
  ]),
  ...reading('read', '/db', '/db/doc', '/db/doc/file', '/db/doc?open_revs=all', '/db/doc?revisions=graph'),
  ...reading('read', '/db/torn?explain_conflicts=true', '/db/_conflicts', '/db/_collaborate/doc'),
  ...reading('read', '/db/_design/app', '/db/_design/app/file', '/db/_design/app/_info', '/db/_local/kept'),
  ...reading('read', '/db/_security', '/db/_people', '/db/_replication', '/db/_revs_limit', '/db/_index'),
  ...reading('read', '/db/_purged_infos_limit', '/db/_purged_infos'),
  ['HEAD /db/doc', 'read', 200],
  ['GET /db/absent', 'read', 404],
  ...each('GET POST', '/db/_changes?include_docs=true', 'read', 200),
  ...each('GET POST', '/db/_design/app/_view/all', 'read', 200),
  ['POST /db/_sync', 'read', 200, body({ ids: ['doc'] })],
  ['POST /db/_bulk_get', 'read', 200, body({ docs: [{ id: 'doc' }] })],
  ['POST /db/_revs_diff', 'read', 200, body({ doc: [otherRev] })],
  ['POST /db/_missing_revs', 'read', 200, body({ doc: [otherRev] })],
  ['POST /db/_find', 'read', 200, selector],
  ['POST /db/_explain', 'read', 200, selector],
  ['POST /db/_collaborate/doc', 'read', 200],
  ['POST /db/_ensure_full_commit', 'read', 201, empty],
  ['GET /db/_refusals', 'admin', 200],
  ['GET /db/_quarantine', 'admin', 200, { only: 'leaderless' }],
];

/** Features of CouchDB that do not exist here. A reader is refused where the method could write. */
const absent: readonly Row[] = [
  ...each('GET POST', '/db/_partition/a', 'read', 404),
  ...each('GET POST', '/db/_temp_view', 'read', 410),
  ...['_search', '_nouveau'].flatMap((name) => each('GET POST', `/db/_design/app/${name}/a`, 'read', 501)),
  ...['_shards', '_sync_shards'].flatMap((name) => [
    ...each('GET', `/db/${name}`, 'read', 404),
    ...each('POST PUT DELETE', `/db/${name}`, 'write', 404),
  ]),
  ...['_show', '_list', '_update', '_rewrite'].flatMap((name) => [
    ...each('GET POST', `/db/_design/app/${name}/a`, 'read', 404),
    ...each('PUT DELETE', `/db/_design/app/${name}/a`, 'write', 404),
  ]),
];

const writes: readonly Row[] = [
  ['PUT /db/_local/new', 'read', 201, empty],
  ['PUT /db/_local/tercet-refused-0', 'write', 201, empty],
  ['DELETE /db/_local/deleted', 'read', 200],
  ['POST /db/_bulk_docs', 'read', 201, body({ docs: [{ _id: '_local/row' }] })],
  ['POST /db/_may_write', 'write', 200, body({ doc: {} })],
  ['POST /db', 'write', 201, empty],
  ['PUT /db/new', 'write', 201, empty],
  ['PUT /db/edited', 'write', 201, body({ _rev: rev })],
  ['PUT /db/replicated?new_edits=false', 'write', 201, body({ _rev: rev })],
  [`DELETE /db/deleted?rev=${rev}`, 'write', 200],
  ['PATCH /db/doc', 'write', 201, body({ increment: { patches: 1 } })],
  ['PUT /db/_local/tercet-patched-0', 'write', 201, empty],
  ['COPY /db/doc', 'write', 201, to('copy')],
  ['COPY /db/doc', 'write', 201, to('_local/copy')],
  ['PUT /db/attached/file', 'write', 201, empty],
  [`DELETE /db/bare/file?rev=${rev}`, 'write', 200],
  ['POST /db/_bulk_docs', 'write', 201, body({ docs: [{ _id: 'row' }, { _id: 'full-row', _attachments }] })],
  ['POST /db/_bulk_docs', 'write', 201, body({ docs: [{ _id: 'pushed', _rev: rev }], new_edits: false })],
  ['POST /db/_conflicts/torn', 'write', 201, body({ keep: otherRev, sides: [rev, otherRev] })],
  ['POST /db/_transact', 'write', 201, { body: { docs: [{ _id: 'together' }] }, only: 'single-leader' }],
  ['POST /db/_graves', 'write', 200, { body: { id: 'doc' }, only: 'leaderless' }],
];

const ofAdmins: readonly Row[] = [
  ['PUT /db/_design/new', 'admin', 201, body({ views })],
  ['PUT /db/_design%2Fencoded', 'admin', 201, empty],
  ['POST /db', 'admin', 201, body({ _id: '_design/posted' })],
  ['POST /db/_bulk_docs', 'admin', 201, body({ docs: [{ _id: '_design/row' }] })],
  ['POST /db/_bulk_docs', 'admin', 201, body({ docs: [{ _id: '_design/b', _rev: rev }], new_edits: false })],
  ['COPY /db/doc', 'admin', 201, to('_design/copy')],
  [`DELETE /db/_design/deleted?rev=${rev}`, 'admin', 200],
  ['PUT /db/_design/attached/file', 'admin', 201, empty],
  [`DELETE /db/_design/bare/file?rev=${rev}`, 'admin', 200],
  ['POST /db/_index', 'admin', 200, body({ index: { fields: ['title'] } })],
  ['DELETE /db/_index/index/json/index', 'admin', 200],
  ['POST /db/_index/_bulk_delete', 'admin', 200, body({ docids: ['indexes'] })],
  ['PUT /db/_revs_limit', 'admin', 200, body(50)],
  ['PUT /db/_purged_infos_limit', 'admin', 200, body(50)],
  ['PUT /db/_replication', 'admin', 200, empty],
  ['PUT /db/_replication', 'server', 200, body({ strategy: 'leaderless', n: 1, dry_run: true })],
  ['DELETE /db/_replication', 'server', 404],
  ['POST /db/_quarantine', 'admin', 200, { body: { discard: [] }, only: 'leaderless' }],
  ['POST /db/_anti_entropy', 'admin', 200, { body: {}, only: 'leaderless' }],
  ['POST /db/_compact', 'admin', 202, empty],
  ['POST /db/_view_cleanup', 'admin', 202, empty],
  ['POST /db/_purge', 'server', 201, body({ purged: [rev] })],
  ['POST /db/_restore', 'server', 201, body({ docs: [] })],
  ['PUT /db/_restore', 'server', 201, empty],
];

/** `{other}` is a writer who sends no request. */
const ofPeople: readonly Row[] = [
  [`PUT /db/_invitations/${sha256('new')}`, 'manage', 201, body({ right: 'manage' })],
  [`DELETE /db/_invitations/${sha256(secrets.withdrawn)}`, 'manage', 200],
  ['PUT /db/_title', 'manage', 200, body({ title: 'Trip' })],
  ['POST /db/_join', 'read', 200, body({ secret: secrets.ended })],
  ['POST /db/_join', 'login', 200, body({ secret: secrets.open })],
  ['PUT /db/_people/{self}', 'manage', 200, body({ right: 'manage' })],
  ['PUT /db/_people/{other}', 'manage', 200, body({ right: 'none' })],
  ['DELETE /_shared?name={other}', 'server', 200],
  ['PUT /db/_security', 'admin', 200, body({ admins: { roles: ['admin'] }, tercet_managers: {} })],
  ['DELETE /db', 'manage', 200],
  ['DELETE /_shared', 'login', 200],
];

/** An admin sends this row only once, because the cluster is another one afterwards. */
export const removalOfNode: Row = ['DELETE /_cluster/nodes/n3?force=true', 'server', 200];

export const rows = [...ofServer, ...reads, ...absent, ...writes, ...ofAdmins, ...ofPeople, removalOfNode];
