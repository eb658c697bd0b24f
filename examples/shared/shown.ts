/** What the frame must know of an app's documents, to show conflicts and refused edits. */

import type { Stored } from './collection.ts';

export interface Shown<T> {
  readonly title: (document: Stored<T>) => string;
  readonly fields: Readonly<Record<string, ShownField<T>>>;
}

interface ShownField<T> {
  readonly label: string;
  /** A person can combine texts by hand. A `choice` is shown and taken as a whole. */
  readonly input: 'long' | 'text' | 'choice';
  /** How a value reads; as it is, unless given. A long value need only tell how it differs from the `sides` of a conflict. */
  readonly text?: (value: unknown, document: Stored<T>, sides: readonly Stored<T>[]) => string;
}

export function textOf<T>(
  { fields }: Shown<T>,
  field: string,
  document: Stored<T>,
  sides: readonly Stored<T>[] = [],
): string {
  const value: unknown = Reflect.get(document, field);
  return (
    fields[field]?.text?.(value, document, sides) ?? (typeof value === 'string' ? value : (JSON.stringify(value) ?? ''))
  );
}
