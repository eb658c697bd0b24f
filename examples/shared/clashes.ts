/**
 * Finds the fields of a conflict about which a person has to decide. The decision keeps all other changes of all sides.
 *
 *     before   { colour: "none",  pinned: false }
 *     Ann      { colour: "green", pinned: true }
 *     Ben      { colour: "blue",  pinned: false }        The memo is pinned. Green or blue?
 */

import type { Conflict, DeviceDatabase } from 'tercet/device';
import type { Edited } from './collection.ts';
import { changesOf, isObject } from './field-changes.ts';
import { editsIn } from './person.ts';

export interface Clash<T> extends Conflict<Edited<T>> {
  /** The fields that several sides changed to different values. */
  readonly fields: readonly string[];
  /** Ends the conflict with the values that `chosen` has in these fields. */
  resolve(chosen: object): Promise<unknown>;
}

export async function clashOf<T>(
  database: DeviceDatabase<Edited<T>>,
  conflict: Conflict<Edited<T>>,
): Promise<Clash<T>> {
  const documents = conflict.sides.map(({ document }) => document);
  const edits = documents.flatMap(({ edited }) => editsIn(edited));
  const edited = Object.fromEntries(edits.toSorted(([, one], [, other]) => one.at.localeCompare(other.at)));
  const texts = documents.some((document) => 'text' in document) && (await import('tercet/text')).mergeTexts(conflict);
  const premerged = { edited, ...texts };
  const fieldsWith = (chosen: object) =>
    Object.entries(merge(conflict.ancestor, documents, chosen) as object).filter(
      ([field]) => !field.startsWith('_') && !(field in premerged),
    );
  const outcomes = documents.map((document) => new Map(fieldsWith(document)));
  const dependsOnChoice = (field: string) => byContent(outcomes.map((outcome) => outcome.get(field))).size > 1;
  // The state of Yjs goes with the chosen text.
  const fields = [...outcomes[0]!.keys()].filter((field) => field !== 'yjs' && dependsOnChoice(field));
  return {
    ...conflict,
    sides: conflict.sides.map((side) => {
      const others = documents.filter((document) => document !== side.document);
      const writes = writesOf(side.document, others, fields, conflict.ancestor);
      const own = writes.length > 0 ? writes : editsMissingIn(others, side.document);
      const names = [...new Set(own.map(({ by }) => by).filter(Boolean))].join(', ');
      return { ...side, user: names || side.user, time: own.at(-1)?.at ?? side.time };
    }),
    fields,
    resolve: (chosen) =>
      database.settle(conflict, { merged: { ...(Object.fromEntries(fieldsWith(chosen)) as T), ...premerged } }),
  };
}

/** Who gave these fields the values by which a side differs from the others, and when. Oldest first. */
function writesOf(
  side: Edited<object>,
  others: readonly object[],
  fields: readonly string[],
  ancestor: Edited<object> | undefined,
) {
  const values = others.flatMap((other) =>
    fields.flatMap((field) => changesOf(Reflect.get(other, field), Reflect.get(side, field), [field])),
  );
  const hashes = new Map(values.map(({ member: fieldPath, hash }) => [fieldPath, hash]));
  return editsIn(side.edited)
    .flatMap(([device, { by, wrote = [] }]) => {
      const since = ancestor?.edited?.[device]?.at ?? '';
      const own = wrote.filter(({ member: fieldPath, hash, at }) => hashes.get(fieldPath) === hash && at > since);
      return own.map(({ at }) => ({ by, at }));
    })
    .sort((one, other) => one.at.localeCompare(other.at));
}

/** For edits that do not say what they wrote. They tell a side's author as long as no rule has given them to all sides. */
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
  const fields = [...new Set(sides.flatMap(Object.keys))].map((name) => {
    const fieldOf = (value: unknown) => (isObject(value) ? value[name] : undefined);
    return [name, merge(fieldOf(before), sides.map(fieldOf), fieldOf(chosen))];
  });
  return Object.fromEntries(fields);
}

function byContent(values: readonly unknown[]): Map<string, unknown> {
  return new Map(values.map((value) => [JSON.stringify(value), value]));
}
