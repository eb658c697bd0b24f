/** Lets the tabs of a browser device share one connection for change notifications. `DeviceHttpClient` loads it. */

import type { ChangeNotificationStream } from '../../client/change-notification-stream.ts';
import { CrossTabNotifier } from '../../client/cross-tab-connection.ts';

const connectionsByStream = new WeakMap<ChangeNotificationStream, Map<string, CrossTabNotifier>>();

/** The connection of this name. It waits through `notifications` while this tab holds it. */
export function crossTabStreamOf(notifications: ChangeNotificationStream, name: string): CrossTabNotifier {
  const connections = connectionsByStream.get(notifications) ?? new Map<string, CrossTabNotifier>();
  const connection = connections.get(name) ?? new CrossTabNotifier(name, notifications);
  connectionsByStream.set(notifications, connections.set(name, connection));
  return connection;
}
