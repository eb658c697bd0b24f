/** A person who only ever adds words, each of them once. So every word must be there in the end. */

import { bodyOf, edit } from '../../src/device/core/edits.ts';
import { sideAfter, sidesIn } from '../../src/device/core/entry.ts';
import { save } from '../../src/device/core/saves.ts';
import type { Version } from '../../src/document/synced-document.ts';
import type { SeededRandom } from '../random.ts';
import type { Phone } from './phone.ts';

type Fields = Record<string, string[]>;

const sharedIds = ['a', 'b', 'c'];

export class Person {
  readonly phone: Phone;
  /** The words whose save has ended. */
  readonly typed: string[] = [];
  readonly #random: SeededRandom;
  /** The screen may show an old version. */
  readonly #seen = new Map<string, Version | undefined>();

  constructor(phone: Phone, random: SeededRandom) {
    this.phone = phone;
    this.#random = random;
  }

  /** Only this person writes into the document that has the phone's name. */
  type(): void {
    const { name, pages, writing } = this.phone;
    const id = this.#random.pick([...sharedIds, name]);
    const before = pages.entry(id);
    const last = this.#seen.get(id);
    const seen = id === name || this.#random.chance(0.3) ? last : sideAfter(before, last?.rev);
    const fields: Fields = JSON.parse(seen?.body ?? '{}');
    const field = this.#random.chance(0.2) ? 'shared' : name;
    const number = this.typed.length + 1;
    const word = `${name}.${number}`;
    const wanted = bodyOf({ ...fields, [field]: [...(fields[field] ?? []), word] });
    const step = this.#random.chance(0.7) && { step: [name, number] as const };
    const { entry, rev } = save(before, { id, rev: seen?.rev, seen: bodyOf(fields), wanted, ...step }, writing);
    if (!this.phone.store({ entries: [entry] }, 'durable')) return;
    this.typed.push(word);
    this.#seen.set(id, sideAfter(entry, rev));
  }

  /** Keeps the words of all sides. */
  settle(): void {
    const { pages, writing } = this.phone;
    const before = pages.entry(this.#random.pick(sharedIds));
    const sides = sidesIn(before);
    if (sides.length < 2) return;
    const all: Fields = {};
    for (const [field, words] of sides.flatMap(({ body }) => Object.entries<string[]>(JSON.parse(body))))
      all[field] = [...new Set([...(all[field] ?? []), ...words])];
    const { entry } = edit(before, { parents: sides.map(({ rev }) => rev), body: bodyOf(all) }, writing);
    this.phone.store({ entries: [entry] }, 'durable');
  }
}

export function wordsIn(versions: readonly Version[]): string[] {
  return versions.flatMap(({ body }) => Object.values<string[]>(JSON.parse(body)).flat());
}
