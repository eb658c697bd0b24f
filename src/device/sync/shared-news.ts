/** Tabs that sync different databases still wait on one connection. A page loads this file once a node has answered. */

import type { News } from '../../client/news.ts';
import { SharedLine } from '../../client/shared-line.ts';

const linesOfDevices = new WeakMap<News, Map<string, SharedLine>>();

/** The line of this name. It waits through `news` while this tab holds it. */
export function sharedLine(news: News, name: string): SharedLine {
  const lines = linesOfDevices.get(news) ?? new Map<string, SharedLine>();
  const line =
    lines.get(name) ?? new SharedLine(name, { listen: (database, tell) => news.listen(database, undefined, tell) });
  linesOfDevices.set(news, lines.set(name, line));
  return line;
}
