import { expect, test } from 'vitest';
import { httpRoutes } from '../routes.ts';
import { auditedRoutes } from './audit.ts';

/** They read, sign in, do maintenance or write documents. Documents of `_users` and `_templates` are audited where they are written. */
const changeNoRights = `_dbs_info _db_updates _session _news _backup _check _replicate _scheduler
  _all_docs _design_docs _local_docs _changes _sync _may_write _bulk_docs _transact _bulk_get _revs_diff _missing_revs _restore _quarantine
  _conflicts _collaborate _graves _compact _anti_entropy _view_cleanup _ensure_full_commit _find _explain _index _partition _temp_view
  _shards _sync_shards`.split(/\s+/);

test('a route that may write is audited, or known to change no right, setting or member', () => {
  const paths = [
    ['/{db}', httpRoutes.databaseName] as const,
    ...[...httpRoutes.server].map(([name, methods]) => [`/${name}`, methods] as const),
    ...[...httpRoutes.inDatabase].map(([name, methods]) => [`/{db}/${name}`, methods] as const),
  ];
  const writing = paths
    .filter(([path]) => !changeNoRights.includes(path.split('/').at(-1)!))
    .flatMap(([path, methods]) =>
      [...methods.keys()].filter((method) => method !== 'GET').map((method) => `${method} ${path}`),
    );
  expect(writing.toSorted()).toEqual([...auditedRoutes.keys()].toSorted());
});
