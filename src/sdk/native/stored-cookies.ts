/**
 * Keeps the session of a device in its storage, so that the person stays signed in when the app starts again. The phone's cookie
 * store would share one session among all devices of the app, and has other rules on each system.
 */

import type { SynchronousKeyValueStore } from '../device/ports/storage.ts';

interface CookiePlace {
  readonly notes: SynchronousKeyValueStore;
  readonly key: string;
  readonly onFault?: ((error: unknown) => void) | undefined;
}

/** React Native joins the headers of a name with commas. The comma in a date is not followed by `name=`. */
const betweenCookies = /,\s*(?=[^\s;,=]+=)/;

/** All nodes of the device get the cookies, as outside a browser (device-http-client.ts). */
export function withStoredCookies(send: typeof fetch, { key, notes, onFault }: CookiePlace): typeof fetch {
  const cookies = new Map<string, string>(JSON.parse(notes.get(key) ?? '[]'));
  return async (url, init = {}) => {
    const hasSession = init.credentials !== 'omit';
    const headers = new Headers(init.headers);
    if (hasSession && cookies.size > 0)
      headers.set('cookie', [...cookies.values(), headers.get('cookie') ?? []].flat().join('; '));
    const response = await send(url, { ...init, headers, credentials: 'omit' });
    const received = hasSession && response.headers.get('set-cookie');
    if (!received) return response;
    for (const cookie of received.split(betweenCookies)) {
      const [pair, name, value] = /^([^=;]*)=?([^;]*)/.exec(cookie)!;
      if (value) cookies.set(name!, pair);
      else cookies.delete(name!);
    }
    try {
      notes.set(key, cookies.size > 0 ? JSON.stringify([...cookies]) : undefined);
    } catch (error) {
      // The node has answered, and the session goes on until the app ends.
      onFault?.(error);
    }
    return response;
  };
}
