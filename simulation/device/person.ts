/** A person who only ever adds words, each of them once. So every word must be there in the end. */

import type { SyncedRevision } from '../../src/core/sync/synced-document.ts';
import { deviceEntryLiveLeaves, findDescendantLeaf } from '../../src/sdk/device/core/document-entry.ts';
import { applyDraftSaveToDeviceEntry } from '../../src/sdk/device/core/draft-saves.ts';
import { applyDeviceEdit, canonicalDocumentBodyOf } from '../../src/sdk/device/core/edits.ts';
import type { SeededRandom } from '../random.ts';
import type { SyncingPhone } from './phone.ts';

type Fields = Record<string, string[]>;

const sharedIds = ['a', 'b', 'c'];

export class SimulatedDeviceUser {
  readonly phone: SyncingPhone;
  /** The words whose save has ended. */
  readonly typed: string[] = [];
  readonly #random: SeededRandom;
  /** The screen may show an old version. */
  readonly #seen = new Map<string, SyncedRevision | undefined>();

  constructor(phone: SyncingPhone, random: SeededRandom) {
    this.phone = phone;
    this.#random = random;
  }

  /** Only this person writes into the document that has the phone's name. */
  type(): void {
    const { name, pages, writing } = this.phone;
    const id = this.#random.pick([...sharedIds, name]);
    const before = pages.entry(id);
    const last = this.#seen.get(id);
    const seen = id === name || this.#random.chance(0.3) ? last : findDescendantLeaf(before, last?.rev);
    const fields: Fields = JSON.parse(seen?.body ?? '{}');
    const field = this.#random.chance(0.2) ? 'shared' : name;
    const number = this.typed.length + 1;
    const word = `${name}.${number}`;
    const wanted = canonicalDocumentBodyOf({ ...fields, [field]: [...(fields[field] ?? []), word] });
    const step = this.#random.chance(0.7) && { step: [name, number] as const };
    const { entry, rev } = applyDraftSaveToDeviceEntry(
      before,
      { id, rev: seen?.rev, seen: canonicalDocumentBodyOf(fields), wanted, ...step },
      writing,
    );
    if (!this.phone.store({ entries: [entry] }, 'durable')) return;
    this.typed.push(word);
    this.#seen.set(id, findDescendantLeaf(entry, rev));
  }

  /** Keeps the words of all sides. */
  resolveConflict(): void {
    const { pages, writing } = this.phone;
    const before = pages.entry(this.#random.pick(sharedIds));
    const sides = deviceEntryLiveLeaves(before);
    if (sides.length < 2) return;
    const all: Fields = {};
    for (const [field, words] of sides.flatMap(({ body }) => Object.entries<string[]>(JSON.parse(body))))
      all[field] = [...new Set([...(all[field] ?? []), ...words])];
    const { entry } = applyDeviceEdit(
      before,
      { parents: sides.map(({ rev }) => rev), body: canonicalDocumentBodyOf(all) },
      writing,
    );
    this.phone.store({ entries: [entry] }, 'durable');
  }
}

export function wordsIn(versions: readonly SyncedRevision[]): string[] {
  return versions.flatMap(({ body }) => Object.values<string[]>(JSON.parse(body)).flat());
}
