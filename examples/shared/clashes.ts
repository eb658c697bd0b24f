/**
 * Finds the fields of a conflict about which a person has to decide. The decision keeps all other changes of all sides.
 *
 *     before   { colour: "none",  pinned: false }
 *     Ann      { colour: "green", pinned: true }
 *     Ben      { colour: "blue",  pinned: false }        The memo is pinned. Green or blue?
 */

import type { Conflict, DeviceDatabase } from 'tercet/device';
import type { Edited } from './collection.ts';
import { editsIn } from './person.ts';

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
  const edits = documents.flatMap(({ edited }) => editsIn(edited));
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
      const others = documents.filter((document) => document !== side.document);
      const apart = editsMissingIn(others, side.document);
      // Both sides may come from one device.
      const own = apart.length > 0 ? apart : editsMissingIn([conflict.ancestor], side.document);
      const names = [...new Set(own.map(({ by }) => by).filter(Boolean))].join(', ');
      return { ...side, user: names || side.user, time: own.at(-1)?.at ?? side.time };
    }),
    // The state of Yjs goes with the chosen text.
    fields: [...outcomes[0]!.keys()].filter((field) => field !== 'yjs' && dependsOnChoice(field)),
    settle: (chosen) =>
      database.settle(conflict, { merged: { ...(Object.fromEntries(fieldsWith(chosen)) as T), ...settled } }),
  };
}

/** The latest edit of a side does not tell its author: the side may have merged a later edit of the other person. */
function editsMissingIn(others: readonly (Edited<unknown> | undefined)[], { edited }: Edited<unknown>) {
  return editsIn(edited)
    .filter(([device, { at }]) => others.every((other) => at > (other?.edited?.[device]?.at ?? '')))
    .map(([, edit]) => edit);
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
