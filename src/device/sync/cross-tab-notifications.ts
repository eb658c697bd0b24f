/** Lets the tabs of a browser device share one connection for change notifications. `DeviceHttpClient` loads it. */

import type { ChangeNotificationStream } from '../../client/change-notification-stream.ts';
import { CrossTabConnection } from '../../client/cross-tab-connection.ts';

const connectionsByStream = new WeakMap<ChangeNotificationStream, Map<string, CrossTabConnection>>();

/** The connection of this name. It waits through `notifications` while this tab holds it. */
export function tabConnectionOf(notifications: ChangeNotificationStream, name: string): CrossTabConnection {
  const connections = connectionsByStream.get(notifications) ?? new Map<string, CrossTabConnection>();
  const connection = connections.get(name) ?? new CrossTabConnection(name, notifications);
  connectionsByStream.set(notifications, connections.set(name, connection));
  return connection;
}
