import { language } from '../../../examples/shared/language.ts';
import { wordFor } from '../../../simulation/laboratory/names.ts';
import type { BilingualText } from '../../../simulation/laboratory/run.ts';

/** No line ends inside a formula, or between a quoted word and its Korean particle. */
export function say(text: BilingualText): string {
  return text[language.value].replace(/[’”](?=[가-힣])/g, '$&\u2060').replace(/ ([=+>]) /g, '\u00a0$1\u00a0');
}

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
