/** HTTP handlers (routes.ts) of `/_attachments`, for `tercet attachments`. The leader answers all but the tasks for members. */

import { failure } from '../../../core/errors/errors.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { forwardAdminRequestIfNotLeader, readForwardableBody } from './leader-requests.ts';

const bodyLimits = { bytesMax: 65_536, depthMax: 8 };

export async function handleBucketMaintenance(exchange: HttpExchange): Promise<void> {
  const { method, query, segments, services } = exchange;
  const { bucket, bucketMaintenance: maintenance } = services;
  if (bucket === undefined || maintenance === undefined) throw failure('not_found');
  const body = method === 'POST' ? await readForwardableBody(exchange, bodyLimits) : {};
  const route = `${method === 'POST' ? method : 'GET'} ${segments.slice(1).join('/')}`;
  if (route === 'POST member') return sendJsonResponse(exchange, 200, await maintenance.askMember(body));
  const handlers: Readonly<Record<string, () => Promise<object>>> = {
    'GET ': () => maintenance.state(),
    'GET objects': async () => ({ objects: await maintenance.listObjects(query.get('after') ?? '') }),
    'POST sweep': async () => {
      const deleted = await maintenance.sweep(body, (names) => {
        exchange.audit?.record(
          { action: 'bucket.sweep', target: bucket.status().location!, change: { names } },
          'done',
        );
      });
      return { deleted, keeps_versions: bucket.store().hasKeptDeletedObjects?.() };
    },
    'POST uploads': async () => {
      if (typeof body.enabled !== 'boolean') throw failure('bad_request', '`enabled` must be true or false.');
      await bucket.setAcceptsUploads(body.enabled);
      return { ok: true };
    },
    'POST take_over': async () => {
      const former = bucket.status().location;
      await bucket.takeOver();
      return { ok: true, location: bucket.status().location, former };
    },
  };
  const handle = handlers[route];
  if (handle === undefined) throw failure('not_found');
  if (!(await forwardAdminRequestIfNotLeader(exchange, 'always'))) sendJsonResponse(exchange, 200, await handle());
}
