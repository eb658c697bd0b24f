/**
 * Finds the fields of a conflict about which a person has to decide. The decision keeps all other changes of all sides.
 *
 *     before   { colour: "none",  pinned: false }
 *     Ann      { colour: "green", pinned: true }
 *     Ben      { colour: "blue",  pinned: false }        The memo is pinned. Green or blue?
 */

import type { Conflict, DeviceDatabase } from 'tercet/device';
import type { Edited } from './collection.ts';
import { latestEdit } from './person.ts';

export interface Clash<T> extends Conflict<Edited<T>> {
  /** The fields that several sides changed to different values. */
  readonly fields: readonly string[];
  /** Ends the conflict with the values that `chosen` has in these fields. */
  settle(chosen: object): Promise<unknown>;
}

export async function clashOf<T>(
  database: DeviceDatabase<Edited<T>>,
  conflict: Conflict<Edited<T>>,
): Promise<Clash<T>> {
  const documents = conflict.sides.map(({ document }) => document);
  const edits = documents.flatMap(({ edited }) => Object.entries(edited ?? {}));
  const edited = Object.fromEntries(edits.toSorted(([, one], [, other]) => one.at.localeCompare(other.at)));
  const texts =
    documents.some((document) => 'text' in document) && (await import('tercet/text')).mergeTexts(conflict);
  const settled = { edited, ...texts };
  const fieldsWith = (chosen: object) =>
    Object.entries(merge(conflict.ancestor, documents, chosen) as object).filter(
      ([field]) => !field.startsWith('_') && !(field in settled),
    );
  const outcomes = documents.map((document) => new Map(fieldsWith(document)));
  const dependsOnChoice = (field: string) =>
    byContent(outcomes.map((outcome) => outcome.get(field))).size > 1;
  return {
    ...conflict,
    sides: conflict.sides.map((side) => {
      const edit = latestEdit(side.document.edited);
      return { ...side, user: edit?.by || side.user, time: edit?.at ?? side.time };
    }),
    // The state of Yjs goes with the chosen text.
    fields: [...outcomes[0]!.keys()].filter((field) => field !== 'yjs' && dependsOnChoice(field)),
    settle: (chosen) =>
      database.settle(conflict, { merged: { ...(Object.fromEntries(fieldsWith(chosen)) as T), ...settled } }),
  };
}

/** Merges objects member by member, as the nodes do. Where they would give up, the chosen value counts. */
function merge(before: unknown, sides: readonly unknown[], chosen: unknown): unknown {
  const changed = byContent(sides);
  changed.delete(JSON.stringify(before));
  if (changed.size <= 1) return [...changed.values(), before][0];
  if (!sides.every(isObject)) return chosen;
  const members = [...new Set(sides.flatMap(Object.keys))].map((name) => {
    const memberOf = (value: unknown) => (isObject(value) ? value[name] : undefined);
    return [name, merge(memberOf(before), sides.map(memberOf), memberOf(chosen))];
  });
  return Object.fromEntries(members);
}

function byContent(values: readonly unknown[]): Map<string, unknown> {
  return new Map(values.map((value) => [JSON.stringify(value), value]));
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
