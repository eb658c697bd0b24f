/** The JSON shape of a changes-feed position in the peer messages of strategy switches and multi-leader streams. */

import { json } from '../peers/json-shapes.ts';

export const feedPositionFieldSchemas = {
  incarnation: json.string,
  place: json.number,
  chapter: json.string.optional(),
  logChapter: json.string.optional(),
};
