/** A deleted document only gets a mark. So it can come back, with the words that somebody wrote into it meanwhile. */

import type { TextMembers } from 'tercet/text';
import type { Collection } from '../collection.ts';
import { shortTime } from '../language.ts';
import { type Edits, latestEdit, withEdit } from '../person.ts';
import { toast } from '../toast.tsx';
import type { OpenText } from './open-text.ts';
import { words } from './words.ts';

export interface Trashable extends TextMembers {
  /** Who deleted the document, and when. */
  readonly trashed?: Edits;
}

export function moveToTrash<T extends Trashable>({ database }: Collection<T>, open: OpenText<Trashable>): void {
  open.change({ trashed: withEdit() });
  toast(words().trashed, () => database.update(open.document!._id, (now) => now && { ...now, trashed: undefined }));
}

export function trashNote(trashed: unknown): string {
  const edit = latestEdit(trashed as Edits | undefined);
  return edit ? `${words().deletedBy(edit.by || words().somebody)} · ${shortTime(edit.at)}` : '';
}
