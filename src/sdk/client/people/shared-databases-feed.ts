/** The client library's `shared()`: follows the list of the user's shared databases through `GET /_shared`. */

import { checkCallOptions } from '../input/options.ts';
import type { DatabaseChangeWatcher } from '../live/database-change-watcher.ts';
import { retryOnNodeFailure } from '../live/feeds.ts';
import type { ClientCallExecutor } from '../requests/client-call-executor.ts';
import type { Call } from '../types/client-types.ts';
import type { SharedDatabase } from '../types/sharing-types.ts';
import type { JsonRequester, SharedDatabasesResponse } from './sharing-requests.ts';

/** No notification says that a list has become current, so the feed asks again after this time. */
const unconfirmedMs = 2_000;

export function createJsonRequester(calls: ClientCallExecutor): JsonRequester {
  return (method, path, { deadlineMs, signal }, body) =>
    calls.json({ deadlineMs, signal, method, path, body, write: method === 'GET' ? undefined : 'idempotent' });
}

export async function* followSharedDatabases(
  calls: ClientCallExecutor,
  watcher: DatabaseChangeWatcher,
  template: string | undefined,
  call: Call,
): AsyncIterable<readonly SharedDatabase[]> {
  checkCallOptions(call);
  const { deadlineMs, signal } = call;
  let lastText: string | undefined;
  const watch = watcher.watch({ database: '_shared' }, signal);
  try {
    for (;;) {
      const list = await retryOnNodeFailure(call, () =>
        watch.read((login) => calls.json<SharedDatabasesResponse>({ path: '/_shared', deadlineMs, login, signal })),
      );
      const databases = list.databases.filter((each) => (template ?? each.template) === each.template);
      const text = JSON.stringify(databases);
      if (text !== lastText) yield databases;
      lastText = text;
      await watch.waitForChange(list.current && watch.canNotify() ? Infinity : unconfirmedMs);
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  } finally {
    watch.stop();
  }
}
