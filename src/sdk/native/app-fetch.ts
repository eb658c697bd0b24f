/** Fits the option `fetch` of an app in React Native to Tercet's requests. */

import { sendableBody } from './xhr-fetch.ts';

export function checkedAppFetch(send: typeof fetch): typeof fetch {
  return async (url, init) => {
    const body = await sendableBody(init?.body);
    const response = await send(url, { ...init, ...(body && { body }) });
    if (response.body !== undefined) return response;
    throw new TypeError(
      "The option `fetch` must stream its answers, and React Native's fetch does not. Leave it out, or use expo/fetch.",
    );
  };
}
