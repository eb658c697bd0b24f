/** Texts that are not saved. They stay while the person looks at other pages, and the browser asks before it drops them. */

import { type Signal, signal } from '@preact/signals';

/** The editor's text. Making a string of megabytes takes too long for each key. */
export interface Typed {
  toString(): string;
}

export interface Draft {
  readonly text: Typed;
  /** What was stored when the person began to type. */
  readonly base: string;
}

const drafts = new Map<string, Signal<Draft | undefined>>();

export function draftOf(...names: readonly string[]): Signal<Draft | undefined> {
  const key = JSON.stringify(names);
  if (!drafts.has(key)) drafts.set(key, signal());
  return drafts.get(key)!;
}

addEventListener('beforeunload', (event) => {
  if ([...drafts.values()].some((draft) => draft.value !== undefined)) event.preventDefault();
});
