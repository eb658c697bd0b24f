import { expect, test } from 'vitest';
import { noDesignFunctions } from '../../../test/support/no-functions.ts';
import { parseDocument } from '../../core/document/document.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import { validateDesignDocument } from './design-document.ts';

async function write(body: object, id = '_design/d'): Promise<void> {
  const limits = { depthMax: 32, documentIdBytesMax: 7_168, attachmentNameBytesMax: 1_024 };
  const services = { functions: noDesignFunctions } as NodeServices;
  await validateDesignDocument({ services, tenant: 'user:ann' }, { id, parsed: parseDocument(body, limits) });
}

const map = 'function (doc) { emit(doc._id); }';

test.each([
  [{ views: 7 }, '`views` field must have object type'],
  [{ views: { v: 1 } }, '`views.v` field must have object type'],
  [{ views: { v: {} } }, 'View `v` must contain map function'],
  [{ views: { v: { map: 1 } } }, '`views.v.map` field must have string type'],
  [{ views: { v: { map, reduce: {} } } }, '`views.v.reduce` field must have string type'],
  [{ views: { v: { map, reduce: '_median' } } }, '`_median` is not a supported reduce function.'],
  [{ language: 'query', views: { v: { map } } }, '`views.v.map` field must have object type'],
  [{ language: 1 }, '`language` field must have string type'],
  [{ filters: [] }, '`filters` field must have object type'],
  [{ filters: { f: 1 } }, '`filters.f` field must have string or object type'],
  [{ options: { local_seq: 'yes' } }, '`options.local_seq` field must have boolean type'],
  [{ options: { partitioned: true } }, 'partitioned option cannot be true in a non-partitioned database.'],
  [{ rewrites: {} }, '`rewrites` field must have array or string type'],
  [{ validate_doc_update: null }, '`validate_doc_update` field must have string type'],
])('refuses %j as a design document', async (body, reason) => {
  await expect(write(body)).rejects.toThrow(expect.objectContaining({ code: 'invalid_design_doc', reason }));
});

test.each([
  {},
  { language: 'javascript', views: { lib: { math: 'exports.one = 1;' }, v: { map, reduce: '_sum' } } },
  { language: 'query', views: { i: { map: { fields: { a: 'asc' } }, reduce: '_count', options: {} } } },
  { views: { v: { map, reduce: '_top_3' } }, options: { partitioned: false, include_design: true } },
  { filters: { f: map }, lists: {}, rewrites: [], anything: 7 },
])('takes %j', async (body) => {
  await write(body);
});

test('asks nothing of ordinary and deleted documents', async () => {
  await write({ views: 7 }, 'views');
  await write({ views: 7, _deleted: true });
});
