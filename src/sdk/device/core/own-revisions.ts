/**
 * Remembers which revisions this tab has made in a row, so that a call that names an earlier one does not conflict with them.
 * own-edits.ts adds them, and `attach` and draft-saves.ts ask.
 *
 *     1-a ── 2-b (this tab) ── 3-c (this tab)       3-c continues 1-a and 2-b
 *     1-a ── 2-b (Ben) ─────── 3-c (this tab)       3-c continues only 2-b
 *
 * The history cannot tell this: it has no authors, and a draft takes its replaced saves out of it.
 */

import { type DeviceDocumentEntry, findRevisionInDeviceEntry } from './document-entry.ts';

/** Of all documents. A call that names a forgotten revision conflicts, as after another person's edit. */
const revisionsMax = 1_000;

export class OwnRevisions {
  /** For each own revision, the one after which its row began. */
  readonly #starts = new Map<string, string>();

  /** @param parent undefined: the edit creates the document */
  add(
    entry: DeviceDocumentEntry,
    { parent, rev }: { readonly parent: string | undefined; readonly rev: string },
  ): void {
    this.#starts.set(keyOf(entry, rev), this.#startOf(entry, parent));
    if (this.#starts.size > revisionsMax) this.#starts.delete(this.#starts.keys().next().value!);
  }

  /** Whether only edits of this tab lie between the two revisions. */
  continues(entry: DeviceDocumentEntry, { base, rev }: { readonly base: string | undefined; readonly rev: string }) {
    return this.#startOf(entry, base) === this.#startOf(entry, rev);
  }

  #startOf(entry: DeviceDocumentEntry, rev: string | undefined): string {
    const key = keyOf(entry, findRevisionInDeviceEntry(entry, rev)?.formerRev ?? rev);
    return this.#starts.get(key) ?? key;
  }
}

function keyOf({ id }: DeviceDocumentEntry, rev = ''): string {
  return `${rev} ${id}`;
}
