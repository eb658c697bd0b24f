/** A component with all hooks, which a server renders and a page hydrates. */

import type { Device } from '../../src/sdk/device/device.ts';
import * as hooks from '../../src/sdk/react/react.ts';

export function Everything({ device, name }: { device: Device; name: string }) {
  const database = device.database<{ title: string }>(name);
  const { document, isLoading } = hooks.useDocument(database, 'a');
  const shown = {
    user: hooks.useUser(device),
    hasEnded: hooks.useLogin(device).hasEnded || undefined,
    state: hooks.useSync(database).state,
    rows: hooks.useLive(database, {}).documents?.length,
    shared: hooks.useShared(device).databases?.length,
    title: isLoading ? 'loading' : document?.title,
    draft: hooks.useDraft(database, 'a').value?.title,
    text: hooks.useSharedText(database, 'a').text?.shared.toString(),
    url: hooks.useAttachment(database, document, 'file').url,
    others: hooks.usePresence(device, database).length,
  };
  return <p>{JSON.stringify(shown)}</p>;
}
