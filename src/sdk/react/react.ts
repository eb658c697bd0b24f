/**
 * The entry `tercet/react`: hooks for queries, drafts, attachments, the sync and presence. They run in React 16.8 and later, and in
 * `preact/compat`. A bundler drops the hooks that a page does not use.
 */

import { connectingStatus } from '../device/ports/connecting-status.ts';
import type { Device, DeviceDatabase, SyncStatus } from '../device/ports/device-types.ts';
import { useWatched } from './external-store.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export { type LiveAttachment, useAttachment } from './use-attachment.ts';
export { type LiveDoc, useDocument } from './use-document.ts';
export { type LiveDraft, useDraft } from './use-draft.ts';
export { type Live, type LiveShared, useLive, useShared } from './use-live.ts';
export { type Peer, usePresence } from './use-presence.ts';
export { type LiveText, useSharedText } from './use-shared-text.ts';

/**
 * The person who is signed in on the device. It is undefined on a server, and while React hydrates.
 * @example const user = useUser(tercet);
 */
export function useUser(device: Pick<Device, 'key' | 'subscribe' | 'user'>): string | undefined {
  return useWatched(device, () => device.user, undefined);
}

/**
 * The person who is signed in, and whether the nodes refuse that login. A page then asks for the password again.
 * @example const { user, hasEnded } = useLogin(tercet);
 */
export function useLogin(device: Pick<Device, 'key' | 'login' | 'subscribe' | 'user'>): {
  readonly user: string | undefined;
  readonly hasEnded: boolean;
} {
  const { key, login } = device;
  const hasEnded = useWatched({ key, subscribe: login.subscribe }, () => login.hasEnded, false);
  return { user: useUser(device), hasEnded };
}

/**
 * The status of a database's sync. It is `connecting` on a server, and while React hydrates.
 * @example const { state, unsent } = useSync(tasks);
 */
export function useSync<Body extends object>(
  database: Pick<DeviceDatabase<Body>, 'key' | 'subscribe' | 'sync'>,
): SyncStatus<Body> {
  return useWatched<SyncStatus<Body>>(database, () => database.sync, connectingStatus);
}
