/** The options, rows, warnings and error that the JSON and CSV readers share with the CLI's and console's import. */

import type { FieldPathAndValue } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';

/** A row is in memory as a whole. Attachments make rows this long, because they stand in them as base64. */
export const importRowBytesMax = 128_000_000;

/** As the option `id`, it takes the place of each row in its list, also in an array. Firebase's libraries have this name. */
export const keyOfRow = '.key';

/** Each option decides something that the content does not tell. */
export interface ImportFileOptions {
  readonly format?: 'json' | 'csv' | undefined;
  /** A name that browsers know, or `cp949`. */
  readonly encoding?: string | undefined;
  /** The field whose value becomes the id. */
  readonly id?: string | undefined;
  /** JSON: the path of the array or object that has the documents, or a table of Dexie. */
  readonly list?: string | undefined;
  readonly withoutAttachments?: boolean | undefined;
  readonly delimiter?: string | undefined;
  readonly decimal?: '.' | ',' | undefined;
  /** CSV: the line that names the columns. */
  readonly header?: number | undefined;
  /** CSV: the names of the columns. Without `header`, the file has no such line. */
  readonly columns?: readonly string[] | undefined;
  /** CSV: the columns whose cells stay text. */
  readonly text?: readonly string[] | undefined;
  /** CSV: a row may end before the last column. */
  readonly shortRows?: boolean | undefined;
}

export type ImportExportOptionName = keyof ImportFileOptions | 'update' | 'removeMissing' | 'fields';

/** A sentence for the person. The command adds the flag of `option`, and the console shows its field. */
export interface ImportRowDiagnostic {
  /** `bad`: the row is left out. `note`: the row goes in, perhaps not as the person expects. */
  readonly kind: 'bad' | 'note';
  /** Counted from 1. */
  readonly line: number;
  readonly text: string;
  readonly option?: ImportExportOptionName | undefined;
  /** The most likely value for `option`. */
  readonly suggested?: string;
}

/** A note that many rows may cause. An import gives one for each topic. */
export interface RowEditNote extends Pick<ImportRowDiagnostic, 'text' | 'option'> {
  readonly topic: string;
  /** For a cell that is not written: what the import says at its end about all cells of the topic. */
  readonly total?: (count: number) => string;
}

/** What a person has changed in a row, if the row was exported from a certain document. */
export interface RowEdits {
  /** In the order in which they apply. Undefined removes the field. */
  readonly edits: readonly FieldPathAndValue[];
  readonly notes: readonly RowEditNote[];
  /** Why the row cannot be applied to the document. */
  readonly refusal?: Pick<ImportRowDiagnostic, 'text' | 'option'>;
}

/** A value as the file has it. */
export interface RawImportRow extends Pick<ImportDocumentRow, 'revision' | 'editsTo' | 'learnTypesFrom'> {
  readonly kind: 'value';
  readonly line: number;
  readonly value: unknown;
  /** The id, where the file has it beside the value. */
  readonly key?: string;
  /** What tells the row from others if it has no id. Default: its value. */
  readonly identity?: () => JsonObject;
  /** The value as an edit of the document that has its id. CSV has no types, so that document tells them. */
  readonly over?: ((stored: JsonObject) => JsonObject) | undefined;
}

export type RawImportRowOrDiagnostic = RawImportRow | ImportRowDiagnostic;

export interface ImportDocumentRow {
  readonly kind: 'document';
  readonly line: number;
  readonly id: string;
  /** The file names the id. Otherwise it is a hash of the content. */
  readonly hasId?: boolean;
  /** With `_id`. It may hold an `ExactNumber`, so `stringifyLosslessJson` writes it. */
  readonly document: JsonObject;
  /** What takes the place of a stored document with this id. Default: `document`. */
  readonly over?: ((stored: JsonObject) => JsonObject) | undefined;
  /** The `_rev` that the row was exported from. It is empty if the row has no value in such a column. */
  readonly revision?: string | undefined;
  /** Default: the fields of `document` that differ. */
  readonly editsTo?: ((stored: JsonObject, removeMissing?: boolean) => RowEdits) | undefined;
  /** Shows the table the row's document. The edits of all rows then give a new field the type that it has there. */
  readonly learnTypesFrom?: ((stored: JsonObject) => void) | undefined;
}

export type ImportDocumentOrDiagnostic = ImportDocumentRow | ImportRowDiagnostic;

/** The rest of the file cannot be read or written. */
export class ImportExportError extends Error {
  override readonly name = 'ImportExportError';
  readonly option: ImportExportOptionName | undefined;

  constructor(message: string, option?: ImportExportOptionName) {
    super(message);
    this.option = option;
  }
}

export function rejectedImportRow(line: number, text: string, option?: ImportExportOptionName): ImportRowDiagnostic {
  return { kind: 'bad', line, text, option };
}

export function importRowWarning(line: number, text: string, option?: ImportExportOptionName): ImportRowDiagnostic {
  return { kind: 'note', line, text, option };
}

export function importIdOf(value: unknown): string {
  return typeof value === 'string' ? value : stringifyLosslessJson(value);
}

/** A value that is no object gets a field, because a document is an object. */
export function keyedImportRow(line: number, key: string, value: unknown): RawImportRow {
  return { kind: 'value', line, key, value: isJsonObject(value) ? value : { value } };
}

/** A field cannot begin with an underscore, so `__v` is stored as `v__`. */
export function withUnderscoresAtEnd(name: string): string {
  return name.replace(/^(_+)(.*)$/s, '$2$1');
}

/** A name or a cell as messages show it. */
export function quoteForImportMessage(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text);
}
