/** The shared databases of a client's person, now and after each change. */

import type { Calls } from './calls.ts';
import { persistently } from './feeds.ts';
import { callTakes } from './options.ts';
import type { Call } from './shapes.ts';
import type { Ask, SharedList } from './sharing.ts';
import type { SharedDatabase } from './sharing-shapes.ts';
import type { Watches } from './watching.ts';

/** No news says that a list has become current. */
const unconfirmedMs = 2_000;

export function askBy(calls: Calls): Ask {
  return (method, path, { deadlineMs, signal }, body) =>
    calls.json({
      deadlineMs,
      signal,
      method,
      path,
      body,
      write: method === 'GET' ? undefined : 'idempotent',
    });
}

export async function* followShared(
  calls: Calls,
  watches: Watches,
  template: string | undefined,
  call: Call,
): AsyncIterable<readonly SharedDatabase[]> {
  callTakes(call);
  const { deadlineMs, signal } = call;
  let shown: string | undefined;
  const watch = watches.watch('_shared', signal);
  try {
    for (;;) {
      const list = await persistently(call, () =>
        watch.read((login) => calls.json<SharedList>({ path: '/_shared', deadlineMs, login, signal })),
      );
      const databases = list.databases.filter((each) => (template ?? each.template) === each.template);
      const text = JSON.stringify(databases);
      if (text !== shown) yield databases;
      shown = text;
      await watch.rest(list.current && watch.isOffered() ? Infinity : unconfirmedMs);
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  } finally {
    watch.stop();
  }
}
