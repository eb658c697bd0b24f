/** The fields of a position in a feed (replication/feed-position.ts), for the messages of switches and of streams that carry one. */

import { json } from '../peers/json-shapes.ts';

export const feedPositionJsonFields = {
  incarnation: json.string,
  place: json.number,
  chapter: json.string.optional(),
  logChapter: json.string.optional(),
};
