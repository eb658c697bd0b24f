/**
 * People edit one text in Tiptap, while replicas merge any of their revisions in any order. Each word is one letter that exists once,
 * so a test can tell where it is. replaced-blocks.test.ts and converted-texts.test.ts check the end.
 */

import { expect } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { listConcurrentLineEdits } from '../../src/core/document/text/concurrent-line-edits.ts';
import { decodeStoredYjsState } from '../../src/core/document/text/shared-text.ts';
import { haveSameTextAndEdits, mergeTextFields } from '../../src/core/document/text/text-merge.ts';
import { sha256Digest128 as digest } from '../../src/core/runtime/digest.ts';
import { SharedText, type TextMembers, type TextOptions } from '../../src/sdk/device/text/text.ts';
import { deleting, editInTiptap, linesShownBy, typing } from '../support/tiptap.ts';

export type OpenText = ReturnType<typeof openText>;

/** A text whose draft is only a variable. */
export function openText(name: string, value?: TextMembers, options: Partial<TextOptions> = {}) {
  let listener = () => {};
  const draft = {
    value,
    change(fields: TextMembers) {
      draft.value = fields;
      listener();
    },
    subscribe(given: () => void) {
      listener = given;
      return () => {};
    },
  };
  return Object.assign(new SharedText(draft, { author: () => name, ...options }), { draft });
}

export function mergeOf(before: TextMembers, ...sides: readonly (TextMembers | undefined)[]): TextMembers {
  const bodies = sides.map((side) => ({ ...side }));
  const merged = mergeTextFields(bodies, { bodies: [{ ...before }], text: before.text }, digest);
  expect(merged).not.toBe('conflict');
  return merged as TextMembers;
}

export function clashesIn(body: object | undefined): readonly (readonly string[])[] {
  return [...listConcurrentLineEdits(decodeStoredYjsState({ ...body })!).values()].map(({ sides }) => sides);
}

export function wordsIn(text: unknown): readonly string[] {
  return String(text).match(/[가-힣]/g) ?? [];
}

export class RichTextStory {
  readonly random: SeededRandom;
  readonly typed: string[] = [];
  /** The words that a person saw and deleted. */
  readonly deleted = new Set<string>();
  readonly revisions: TextMembers[] = [];

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  newWord(): string {
    this.typed.push(String.fromCodePoint(0xac00 + this.typed.length));
    return this.typed.at(-1)!;
  }

  /** Numbers from the seed order the edits at one position in the same way in each run. */
  open(name: string, value: TextMembers | undefined, options: Partial<TextOptions> = {}): OpenText {
    const text = openText(name, value, options);
    text.doc.clientID = this.random.word();
    return text;
  }

  /** Runs the command at the beginning or the end of some line. */
  edit({ doc }: OpenText, command: Parameters<typeof editInTiptap>[2], place?: readonly [number, number]): void {
    const before = linesShownBy(doc);
    const line = Math.floor(this.random.next() * before.length);
    editInTiptap(doc, place ?? [line, this.random.pick([0, Number.POSITIVE_INFINITY])], command);
    const after = wordsIn(linesShownBy(doc));
    for (const word of wordsIn(before)) if (!after.includes(word)) this.deleted.add(word);
  }

  type(person: OpenText): string {
    const word = this.newWord();
    this.edit(person, typing(` ${word} `));
    return word;
  }

  delete(person: OpenText, word: string): void {
    const lines = linesShownBy(person.doc);
    const line = lines.findIndex((text) => text.includes(word));
    if (line >= 0) this.edit(person, deleting(1), [line, lines[line]!.indexOf(word)]);
  }

  /** Two replicas merge all revisions in different orders, and then each other's results until they agree. */
  end(before: TextMembers): TextMembers {
    const mergeAll = () =>
      this.random.sample(this.revisions, this.revisions.length).reduce((all, next) => mergeOf(before, all, next));
    let [one, other] = [mergeAll(), mergeAll()];
    for (let round = 0; round < 2; round++) [one, other] = [mergeOf(before, one, other), mergeOf(before, other, one)];
    expect(haveSameTextAndEdits({ ...one }, { ...other })).toBe(true);
    return one;
  }
}
