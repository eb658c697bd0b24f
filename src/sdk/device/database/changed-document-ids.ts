/** Streams the ids of changed documents in the browser replica to its live queries, changes feed and conflict list. */

import { checkCallOptions } from '../../client/input/options.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import type { Call } from '../../client/types/client-types.ts';
import type { DeviceReplicaPageIndex } from '../core/pages.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';

/**
 * Gives all ids, and from then on those that have changed since the loop last asked.
 * @param isLoading its answer comes with the ids, for the same moment. Another answer counts as a change.
 */
export async function* watchChangedDocumentIds<Body>(
  database: OpenedDeviceDatabase<Body>,
  call: Call,
  isLoading = () => false,
): AsyncIterable<readonly [DeviceReplicaPageIndex, Iterable<string>, isLoading: boolean]> {
  checkCallOptions(call);
  database.checkNotDisposed();
  const { signal } = call;
  let changed: Set<string> | undefined;
  let wasLoading = false;
  let wake = () => {};
  const stop = database.subscribe((ids) => {
    for (const id of ids) changed?.add(id);
    wake();
  });
  const release = onAbort(signal, () => wake());
  try {
    while (!signal?.aborted && !database.isClosed) {
      if (changed?.size === 0 && wasLoading === isLoading()) {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        continue;
      }
      const { pages } = await database.loaded();
      const ids = changed ?? pages.entries.keys();
      changed = new Set();
      wasLoading = isLoading();
      yield [pages, ids, wasLoading];
    }
  } finally {
    stop();
    release();
  }
}
