/** The entry `tercet/client` in React Native. */

import { connect as connectAnywhere } from '../client/client.ts';
import { checkedAppFetch } from './app-fetch.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export * from '../client/client.ts';

const connectNative: typeof connectAnywhere = (to, options) =>
  connectAnywhere(to, options?.fetch ? { ...options, fetch: checkedAppFetch(options.fetch) } : options);

export { connectNative as connect };
