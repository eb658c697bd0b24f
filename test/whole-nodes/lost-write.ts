import type { World } from './world.ts';

/** A `fetch` that hands its first write to `take`, and then fails. */
export function losingFirstWrite(
  world: World,
  take: (send: () => Promise<Response>) => Promise<unknown>,
): typeof fetch {
  const send = world.fetchOf('admin');
  let isLost = false;
  return async (url, init) => {
    if (isLost || !new Headers(init?.headers).has('idempotency-key')) return send(url, init);
    isLost = true;
    await take(() => send(url, { ...init, signal: null })).catch(world.fail);
    throw new TypeError('lost');
  };
}
