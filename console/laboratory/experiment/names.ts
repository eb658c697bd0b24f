import { language } from '../../../examples/shared/language.ts';
import { wordFor } from '../../../simulation/laboratory/names.ts';
import type { Text } from '../../../simulation/laboratory/run.ts';

/** A word joiner keeps a Korean particle on the line of the quoted word before it. */
export const say = (text: Text): string => text[language.value].replace(/[’”](?=[가-힣])/g, '$&\u2060');

/** A place, a region, a document or a value in the reader's language. A value may have several lines. */
export function nameOf(name: string): string {
  return name
    .split('\n')
    .map((line) => wordFor(line)[language.value])
    .join('\n');
}

export function listOf(names: readonly string[]): string {
  return names.map(nameOf).join(', ').replaceAll('\n', ' / ');
}
