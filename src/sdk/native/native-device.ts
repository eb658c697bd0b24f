/** The entry `tercet/device` in React Native. */

import { openDevice as openAnyDevice } from '../device/device.ts';
import { checkedAppFetch } from './app-fetch.ts';
import { withStoredCookies } from './stored-cookies.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export * from '../device/device.ts';

const openNativeDevice: typeof openAnyDevice = (addresses, options = {}) => {
  if (typeof addresses === 'object' && 'fetch' in addresses) return openAnyDevice(addresses, options);
  const { name = 'tercet', onFault, storage } = options;
  if (!storage?.notes)
    throw new TypeError('In React Native, a device needs the option `storage`, such as sqliteStorage(database).');
  const send = options.fetch ? checkedAppFetch(options.fetch) : fetch;
  const place = { notes: storage.notes, key: `cookies ${name}`, onFault };
  return openAnyDevice(addresses, { ...options, fetch: withStoredCookies(send, place) });
};

export { openNativeDevice as openDevice };
