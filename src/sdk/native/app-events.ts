/** Takes the place of device/ports/browser.ts in React Native: an app that comes and goes is like a page that is shown and hidden. */

import { AppState } from 'react-native';
import { onAbort } from '../client/requests/waiting.ts';

/** An app has no tabs, and none of a browser's storages. */
const appGlobals = {};

function onAppEvents(events: readonly string[], signal: AbortSignal, listener: () => void): void {
  if (signal.aborted) return;
  const subscription = AppState.addEventListener('change', (state) => {
    // React Native does not report the network, but an app that returns often has another one.
    const happened = state === 'active' ? ['visibilitychange', 'pageshow', 'online'] : ['visibilitychange'];
    if (happened.some((event) => events.includes(event))) listener();
  });
  onAbort(signal, () => subscription.remove());
}

export { appGlobals as browserGlobals, onAppEvents as onWindowEvents };
