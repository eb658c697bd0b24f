import { expect, it, onTestFinished, vi } from 'vitest';
import type { ChangeListener, ChangeNotificationStream } from '../../client/live/change-notification-stream.ts';
import { crossTabStreamOf } from './cross-tab-notifications.ts';

function openTab(name: string) {
  const waiting = new Set<ChangeListener>();
  const listen = (_: string, listener: ChangeListener) => {
    waiting.add(listener);
    return () => void waiting.delete(listener);
  };
  const heard = vi.fn();
  onTestFinished(crossTabStreamOf({ listen } as ChangeNotificationStream, name).listen('tea', heard));
  return { heard, waiting };
}

it('tells a tab that joins the connection the latest cursor of its topic', async () => {
  const name = crypto.randomUUID();
  const cursor = { stream: 'a', to: 7 };
  const clock = vi.spyOn(Date, 'now').mockReturnValue(0);
  const holder = openTab(name);
  clock.mockRestore();
  for (const notify of holder.waiting) notify(cursor);
  const { heard } = openTab(name);
  await expect.poll(() => heard.mock.calls).toEqual([[cursor]]);
});
