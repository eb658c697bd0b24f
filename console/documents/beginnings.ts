/** The first members of documents, for lists. A page of whole bodies could have 200 MB, so the reading breaks off in a long one. */

import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { pathOf } from '../api/paths.ts';
import { request } from '../api/requests.ts';
import { readObject } from '../json/reading.ts';
import { fieldTextsOf, objectText } from '../json/text.ts';

const beginningCharactersMax = 32_000;

interface Listed {
  readonly id: string;
  readonly rev: string;
}

/** Those of the last list, by database, id and revision. A list that is refreshed loads only what has changed. */
let known = new Map<string, JsonObject | undefined>();

/** In the order of the rows. Design documents, and documents that were deleted meanwhile, are empty. */
export async function readBeginnings(
  db: string,
  rows: readonly Listed[],
  signal: AbortSignal,
): Promise<readonly JsonObject[]> {
  const keyOf = ({ id, rev }: Listed) => JSON.stringify([db, id, rev]);
  const before = known;
  const wanted = new Set(
    rows.filter((row) => !before.get(keyOf(row)) && !row.id.startsWith('_design/')).map(({ id }) => id),
  );
  const loaded = new Map<unknown, JsonObject>();
  for (let isCut = true; isCut && wanted.size > 0;) {
    const body = stringifyLosslessJson({ selector: { _id: { $in: [...wanted] } }, limit: wanted.size });
    const answer = await request(pathOf(db, '_find'), { method: 'POST', isRead: true, body, signal });
    const read = await linesUntilLong(answer);
    const { size } = wanted;
    for (const beginning of documentsIn(read.lines)) {
      loaded.set(beginning._id, beginning);
      wanted.delete(String(beginning._id));
    }
    isCut = read.isCut && wanted.size < size;
  }
  const beginnings = rows.map((row) => before.get(keyOf(row)) ?? loaded.get(row.id));
  known = new Map(rows.map((row, at) => [keyOf(row), beginnings[at]]));
  return beginnings.map((beginning) => beginning ?? {});
}

/** A node writes each document on a line of its own. Of a line that is cut, the whole members count. */
function documentsIn(lines: readonly string[]): readonly JsonObject[] {
  return lines
    .filter((line) => line.startsWith('{"_id"'))
    .map((line) => readObject(objectText(fieldTextsOf(line.slice(0, beginningCharactersMax).replace(/,$/, '')))));
}

async function linesUntilLong(answer: Response): Promise<{ lines: readonly string[]; isCut: boolean }> {
  const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    text += piece.value;
    if (text.length - text.lastIndexOf('\n') > beginningCharactersMax) {
      await reader.cancel();
      return { lines: text.split('\n'), isCut: true };
    }
  }
  return { lines: text.split('\n'), isCut: false };
}
