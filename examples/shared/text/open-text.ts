/** A document with a text, while a person has it open. The device saves each change, and merges those of others. */

import { signal } from '@preact/signals';
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Draft } from 'tercet/device';
import { SharedText, type TextMembers } from 'tercet/text';
import type { Collection, Edited } from '../collection.ts';
import { personName, withEdit } from '../person.ts';

export type OpenText<T extends TextMembers = TextMembers> = Awaited<ReturnType<typeof openText<T>>>;

const togetherMs = 5_000;

export async function openText<T extends TextMembers>({ database }: Collection<T>, id: string) {
  const draft = database.draft(id);
  await draft.ready;
  const change = (fields: Partial<T>) =>
    draft.change({ ...fields, edited: withEdit(draft.value, fields) } as Partial<Edited<T>>);
  const text = new SharedText(draft as Draft<TextMembers>, {
    author: () => personName.value,
    onVersion: () => change({}),
  });
  const read = () => ({ document: draft.value, error: draft.error, content: text.shared.toString() });
  const state = signal(read());
  const show = () => {
    state.value = read();
  };
  draft.subscribe(show);
  text.doc.on('update', show);
  dropClashesWhileTyping(text, () => ['syncing', 'synced'].includes(database.sync.state));
  return {
    text,
    state,
    change,
    flush: () => draft.flush(),
    close() {
      text.close();
      return draft.close();
    },
  };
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

/** Undefined until the document has been read from the disk. */
export function useText<T extends TextMembers>(collection: Collection<T>, id: string): OpenText<T> | undefined {
  const [open, setOpen] = useState<OpenText<T>>();
  useLayoutEffect(() => {
    const opening = openText(collection, id);
    void opening.then(setOpen);
    return () => void opening.then(({ close }) => close());
  }, [collection, id]);
  return open;
}
