import { expect, test } from 'vitest';
import { StreamBacklog } from './stream-backlog.ts';
import type { ChangedDatabasesCursor, SourceFeedCursor } from './stream-model.ts';

function cursorAt(place: number, endPlace: number): SourceFeedCursor {
  return { place, sequence: `${place}`, end: { incarnation: 'a', place: endPlace } as SourceFeedCursor['end'] };
}

/** A reader that has 10 of the 100 changes of one database, while the source's list ends at 7. */
function readerWithBacklog() {
  const copy = { committed: cursorAt(10, 10), endPlace: 100, isBehind: true };
  const position: ChangedDatabasesCursor = { run: 'now', after: 0, through: 7 };
  const reader = { position, incomplete: new Set(['notes']), copyOf: () => copy };
  return { backlog: new StreamBacklog(reader, position), copy, reader };
}

test.each([
  { run: 'earlier', after: 0, through: 9 },
  { run: 'now', after: 2, through: 9 },
  { run: 'now', after: 0, through: 6 },
])('a reader at %j may not have heard of a database that is behind', (position) => {
  const { backlog, reader } = readerWithBacklog();
  Object.assign(reader, { position, incomplete: new Set() });
  expect(backlog.poll()).toMatchObject({ database: undefined });
});

test('a database is copied with a batch that ends its feed, and later changes are no progress', () => {
  const { backlog, copy, reader } = readerWithBacklog();
  const progress = [backlog.poll()?.progress];
  reader.incomplete.add('later');
  for (const committed of [cursorAt(60, 110), cursorAt(110, 150), cursorAt(150, 170)]) {
    Object.assign(copy, { committed, endPlace: committed.end.place });
    progress.push(backlog.poll()?.progress);
  }
  expect(progress).toEqual([7, 8, 9, 9]);
  Object.assign(copy, { committed: cursorAt(180, 180), endPlace: 200 });
  expect(backlog.poll()).toBeUndefined();
});
