/** A document with a text, while a person has it open. The device saves each change, and merges those of others. */

import { options } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { useDraft, useSharedText } from 'tercet/react';
import type { SharedText, TextMembers } from 'tercet/text';
import type { Collection, Edited } from '../collection.ts';
import { personName, withEdit } from '../person.ts';
import { toast } from '../toast.tsx';

export type OpenText<T extends TextMembers = TextMembers> = NonNullable<ReturnType<typeof useText<T>>>;

const togetherMs = 5_000;
// As in React, effects follow a click at once. Preact would wait for a frame, and a new editor would miss the first key.
options.requestAnimationFrame = (run) => queueMicrotask(run);

/** Undefined until the document has been read from the disk. */
export function useText<T extends TextMembers>({ database }: Collection<T>, id: string) {
  const { value: document, change: set } = useDraft(database, id);
  const change = (fields: Partial<T>) => set({ ...fields, edited: withEdit(document, fields) } as Partial<Edited<T>>);
  const { text, error } = useSharedText(database, id, { author: () => personName.value, onVersion: () => change({}) });
  // Live editing brings letters that the draft does not have yet.
  const [update, redraw] = useState<Uint8Array>();
  useLayoutEffect(() => {
    text?.doc.on('update', redraw);
    if (text) dropClashesWhileTyping(text, () => ['syncing', 'synced'].includes(database.sync.state));
    else if (error) toast(error.message);
  }, [text ?? error]);
  return useMemo(() => text && { text, document, error, change }, [text, document, error, update]);
}

/** People who type in one line at the same time see each other do it, and need no note of that. */
function dropClashesWhileTyping({ doc, shared }: SharedText, isOnline: () => boolean): void {
  const notes = doc.getMap('clashes');
  let typedAtMs = 0;
  shared.observe((_, { local }) => {
    if (local) typedAtMs = isOnline() ? Date.now() : 0;
  });
  notes.observe(({ keysChanged }, { local }) => {
    if (!local && Date.now() - typedAtMs < togetherMs) for (const key of keysChanged) notes.delete(key);
  });
}
