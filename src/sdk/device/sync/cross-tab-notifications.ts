/** Lets the tabs of a browser device share one connection for change notifications, for `DeviceHttpClient`. */

import type { StreamCursor } from '../../../core/sync/change-batches.ts';
import type { ChangeNotificationStream } from '../../client/live/change-notification-stream.ts';
import { CrossTabNotifier, type TopicNotificationSource } from '../../client/live/cross-tab-connection.ts';

const connectionsByStream = new WeakMap<ChangeNotificationStream, Map<string, CrossTabNotifier>>();

/** The connection of this name. It waits through `notifications` while this tab holds it. */
export function crossTabStreamOf(notifications: ChangeNotificationStream, name: string): CrossTabNotifier {
  const connections = connectionsByStream.get(notifications) ?? new Map<string, CrossTabNotifier>();
  const connection = connections.get(name) ?? new CrossTabNotifier(name, withLatestCursors(notifications));
  connectionsByStream.set(notifications, connections.set(name, connection));
  return connection;
}

/** A tab that takes over the sync of a database has to reach what the node has announced to the former one. */
function withLatestCursors(notifications: ChangeNotificationStream): TopicNotificationSource {
  const cursors = new Map<string, StreamCursor>();
  return {
    cursorOf: (topic) => cursors.get(topic),
    listen(topic, notify) {
      const stop = notifications.listen(topic, (news) => {
        if (news) cursors.set(topic, { stream: news.stream, to: news.to });
        notify(news);
      });
      return () => {
        cursors.delete(topic);
        stop();
      };
    },
  };
}
