import { language } from '../../../examples/shared/language.ts';
import { wordFor } from '../../../simulation/laboratory/names.ts';
import type { Text } from '../../../simulation/laboratory/run.ts';

export const say = (text: Text): string => text[language.value];

/** A place, a region, a document or a value in the reader's language. A value may have several lines. */
export function nameOf(name: string): string {
  return name
    .split('\n')
    .map((line) => say(wordFor(line)))
    .join('\n');
}

export function listOf(names: readonly string[]): string {
  return names.map(nameOf).join(', ').replaceAll('\n', ' / ');
}
