/** The words in which two texts differ, in a size that a page can show. */

import { diffArrays } from 'diff';

export interface DiffSegment {
  readonly kind: 'same' | 'added' | 'removed';
  readonly text: string;
}

const sameCharactersMax = 240;
const changedCharactersMax = 2_000;
const comparedCharactersMax = 100_000;
const editsMax = 300;
/** A number is one word, and so is a run of letters of any script. */
const word = /\d+(?:\.\d+)?|[\p{L}\p{M}]+|\s+|./gsu;

export function diffTexts(before: string, after: string): readonly DiffSegment[] {
  if (before === after) return [{ kind: 'same', text: shortened(after, sameCharactersMax) }];
  const { head, tail } = equalEnds(before, after);
  const segments: DiffSegment[] = [
    { kind: 'same', text: after.slice(0, head) },
    ...diffWords(before.slice(head, before.length - tail), after.slice(head, after.length - tail)),
    { kind: 'same', text: after.slice(after.length - tail) },
  ];
  return segments
    .filter(({ text }) => text !== '')
    .map(({ kind, text }) => ({
      kind,
      text: shortened(text, kind === 'same' ? sameCharactersMax : changedCharactersMax),
    }));
}

/** Leaves some equal text to the comparison of words, so that the cut does not split a changed word. */
function equalEnds(before: string, after: string): { head: number; tail: number } {
  const margin = 60;
  const length = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < length && before[head] === after[head]) head += 1;
  while (head + tail < length && before.at(-1 - tail) === after.at(-1 - tail)) tail += 1;
  return { head: Math.max(0, head - margin), tail: Math.max(0, tail - margin) };
}

function diffWords(before: string, after: string): readonly DiffSegment[] {
  const changes =
    before.length + after.length <= comparedCharactersMax &&
    diffArrays(before.match(word) ?? [], after.match(word) ?? [], { maxEditLength: editsMax });
  if (!changes)
    return [
      { kind: 'removed', text: before },
      { kind: 'added', text: after },
    ];
  return changes.map(({ added, removed, value }) => ({
    kind: added ? 'added' : removed ? 'removed' : 'same',
    text: value.join(''),
  }));
}

function shortened(text: string, charactersMax: number): string {
  if (text.length <= charactersMax) return text;
  return `${text.slice(0, charactersMax / 2)} […] ${text.slice(-charactersMax / 2)}`;
}
