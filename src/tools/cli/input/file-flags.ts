/** Parses flags of the CLI commands `tercet import` and `tercet export`, and adds advice on flags to their errors. */

import { NodeAdminRequestError } from '../../admin/running-node-client.ts';
import { ImportExportError, type ImportExportOptionName } from '../../files/rows.ts';
import { type CliFlagValues, unknownCliNameError } from './flags.ts';

const advice: Readonly<Record<ImportExportOptionName, string>> = {
  format: '--format csv or --format json reads it all the same.',
  encoding: 'Name it, for example --encoding windows-1252, cp949 or shift_jis.',
  id: '--id names the field or column with the ids.',
  list: '--list NAME imports the documents of one list or table.',
  withoutAttachments: '--no-attachments leaves the attachments out.',
  delimiter: 'Name the right one with --delimiter.',
  decimal: 'Write --decimal point or --decimal comma, or keep the column as text with --text.',
  header: '--header LINE names the header, and --columns A,B,C the columns of a file without one.',
  columns: '--header LINE --columns A,B,C gives the columns other names.',
  text: '--text A,B keeps whole columns as text.',
  shortRows: '--short-rows takes the last cells for empty.',
  update:
    '--update changes the fields that differ, also newer ones if the file has no _rev. --overwrite replaces the whole document.',
  removeMissing: '--remove-missing removes such fields.',
  fields: 'Choose the fields with --fields A,B.',
};

export function appendCliFlagHintToError(text: string, option: ImportExportOptionName | undefined): string {
  return option === undefined ? text : `${text} ${advice[option]}`;
}

/** The message for an expected failure. @throws every other error */
export function formatImportExportError(error: unknown): string {
  if (error instanceof ImportExportError) return `tercet: ${appendCliFlagHintToError(error.message, error.option)}`;
  if (error instanceof NodeAdminRequestError) return `tercet: ${error.message}`;
  throw error;
}

/** @throws OptionsError */
export function parseEnumFlag<Meaning>(
  values: CliFlagValues,
  flag: string,
  meanings: Readonly<Record<string, Meaning>>,
): Meaning | undefined {
  const word = values.get(flag)?.[0];
  if (word === undefined || Object.hasOwn(meanings, word)) return word === undefined ? word : meanings[word];
  throw unknownCliNameError(`value of --${flag}`, `"${word}"`, Object.keys(meanings));
}

export function parseCommaListFlag(values: CliFlagValues, flag: string): readonly string[] | undefined {
  return values.get(flag)?.flatMap((list) => list.split(',').map((name) => name.trim()));
}
