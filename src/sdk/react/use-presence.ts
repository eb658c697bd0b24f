/** The hook that tells who else has a database open. The components of a page share one connection for each channel. */

import { useEffect, useRef } from 'react';
import type { Device, DeviceDatabase } from '../device/ports/device-types.ts';
import { useResource, useScope } from './external-store.ts';
import { type Peer, PresenceConnection } from './presence-connection.ts';

export type { Peer };

interface Member {
  state: object | undefined;
  show?: (peers: readonly Peer<object>[]) => void;
}

interface SharedChannel {
  readonly connection: PresenceConnection;
  readonly members: Set<Member>;
  peers: readonly Peer<object>[];
}

const channels = new Map<string, SharedChannel>();

/**
 * The other tabs and devices that use this hook with the same database and `channel`. The list is empty while the device is offline.
 * @param state JSON that the others see. The fields of several components are joined.
 * @example const others = usePresence(tercet, board, { card: openCard });
 */
export function usePresence<State extends object = Record<string, unknown>>(
  device: Pick<Device, 'key' | 'request' | 'subscribe' | 'user'>,
  database: Pick<DeviceDatabase<object>, 'key' | 'name' | 'subscribe' | 'sync'>,
  state?: State,
  { channel = '' }: { readonly channel?: string | undefined } = {},
): readonly Peer<State>[] {
  const key = JSON.stringify([useScope(device), database.name, channel]);
  const member = useRef<Member>({ state }).current;
  const peers = useResource<readonly Peer<object>[]>(key, [], (show, signal) => {
    const shared: SharedChannel = channels.get(key) ?? {
      members: new Set(),
      peers: [],
      connection: new PresenceConnection(device, database, channel, (next) => {
        shared.peers = next;
        for (const each of shared.members) each.show?.(next);
      }),
    };
    channels.set(key, shared);
    member.show = show;
    shared.members.add(member);
    if (shared.peers.length > 0) show(shared.peers);
    signal.addEventListener('abort', () => {
      shared.members.delete(member);
      // A component that takes the place of this one goes on with the connection.
      void Promise.resolve().then(() => update(key));
    });
  });
  const json = JSON.stringify(state);
  useEffect(() => {
    member.state = json && JSON.parse(json);
    update(key);
  }, [key, json, member]);
  return peers as readonly Peer<State>[];
}

function update(key: string): void {
  const shared = channels.get(key);
  if (shared?.members.size === 0) {
    channels.delete(key);
    shared.connection.close();
  } else shared?.connection.setState(Object.assign({}, ...[...shared.members].map(({ state }) => state)));
}
