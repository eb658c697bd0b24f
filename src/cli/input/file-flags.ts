/** What `tercet import` and `tercet export` share: flags with words or lists as values, and the flags that messages point at. */

import { RunningNodeError } from '../../admin/running-node.ts';
import { FileFault, type OptionName } from '../../files/rows.ts';
import { unknown, type Values } from './flags.ts';

const advice: Readonly<Record<OptionName, string>> = {
  format: '--format csv or --format json reads it all the same.',
  encoding: 'Name it, for example --encoding windows-1252, cp949 or shift_jis.',
  id: '--id names the column with the ids.',
  list: '--list NAME names the field that lists them.',
  withoutAttachments: '--no-attachments leaves the attachments out.',
  delimiter: 'Name the right one with --delimiter.',
  decimal: 'Write --decimal point or --decimal comma, or keep the column as text with --text.',
  header: '--header LINE names the header, and --columns A,B,C the columns of a file without one.',
  columns: '--header LINE --columns A,B,C gives the columns other names.',
  text: '--text A,B keeps whole columns as text.',
  shortRows: '--short-rows takes the last cells for empty.',
  overwrite: '--overwrite replaces it.',
  fields: 'Choose the fields with --fields A,B.',
};

export function withAdvice(text: string, option: OptionName | undefined): string {
  return option === undefined ? text : `${text} ${advice[option]}`;
}

/** The sentence of a failure that is no defect of the program. @throws every other error */
export function failureText(error: unknown): string {
  if (error instanceof FileFault) return `tercet: ${withAdvice(error.message, error.option)}`;
  if (error instanceof RunningNodeError) return `tercet: ${error.message}`;
  throw error;
}

/** The meaning of a flag that takes one of a few words. @throws OptionsError */
export function choice<Meaning>(
  values: Values,
  flag: string,
  meanings: Readonly<Record<string, Meaning>>,
): Meaning | undefined {
  const word = values.get(flag)?.[0];
  if (word === undefined || Object.hasOwn(meanings, word)) return word === undefined ? word : meanings[word];
  throw unknown(`value of --${flag}`, `"${word}"`, Object.keys(meanings));
}

export function namesIn(values: Values, flag: string): readonly string[] | undefined {
  return values.get(flag)?.flatMap((list) => list.split(',').map((name) => name.trim()));
}
