/** The conflicts that no rule has settled, in the form that the client gives them. */

import type { Call, Conflict } from '../../client/shapes.ts';
import { writeFieldPath } from '../../document/json/field-paths.ts';
import { differences, type FieldValue } from '../../document/merge/differences.ts';
import { baseOfSides, readHistory, type Version } from '../../document/synced-document.ts';
import { type Entry, sidesIn, versionIn } from '../core/entry.ts';
import type { OpenDatabase } from './open-database.ts';
import { watch } from './watching.ts';

/** The latest conflict first. */
export async function* followConflicts<Body>(
  database: OpenDatabase<Body>,
  call: Call,
): AsyncIterable<readonly Conflict<Body>[]> {
  let shown: Map<Entry, Conflict<Body>> | undefined;
  for await (const [{ open }] of watch(database, call)) {
    const entries = [...open.values()].filter(({ sides }) => sides > 1).sort((a, b) => b.sequence! - a.sequence!);
    if (shown?.size === entries.length && entries.every((entry) => shown?.has(entry))) continue;
    shown = new Map(entries.map((entry) => [entry, shown?.get(entry) ?? conflictOf(database, entry)]));
    yield [...shown.values()];
  }
}

function conflictOf<Body>(database: OpenDatabase<Body>, entry: Entry): Conflict<Body> {
  const { id } = entry;
  const sides = sidesIn(entry);
  const base = versionIn(entry, baseOfSides(readHistory(entry.history))[0]);
  const shown = ({ kind, ...field }: FieldValue) => field;
  return {
    id,
    sides: sides.map((side) => {
      const { ms, node, rev, user } = side;
      const origin = {
        ...(node && { node }),
        ...(user && { user }),
        ...(ms && { time: new Date(ms).toISOString() }),
      };
      return { rev, document: database.documentOf(id, side), ...origin };
    }),
    ancestor: base && database.documentOf(id, base),
    differences: [...differences(base ? compared(base) : {}, sides.map(compared))].map(({ before, path, values }) => ({
      field: writeFieldPath(path),
      ancestor: shown(before),
      sides: values.map(shown),
    })),
  };
}

function compared({ attachments = [], body }: Version) {
  return {
    ...JSON.parse(body),
    _attachments: Object.fromEntries(attachments.map(({ digest, name }) => [name, digest])),
  };
}
