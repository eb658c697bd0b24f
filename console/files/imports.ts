/** The import of each database. It goes on while the person looks at other pages, and the browser asks before it ends one. */

import { type Signal, signal } from '@preact/signals';
import type { describeFieldChange } from '../../src/tools/files/field-edits.ts';
import type { ImportWriteOptions, PlannedWrite } from '../../src/tools/files/import-plans.ts';
import type { ImportCounts, ImportLosses } from '../../src/tools/files/import-rows.ts';
import type { ImportFileOptions, ImportRowDiagnostic } from '../../src/tools/files/rows.ts';

export type ImportOptions = ImportFileOptions & ImportWriteOptions;

/** A write that a dry run has found, without the documents, which may be large. */
export interface ShownWrite extends Pick<PlannedWrite, 'kind' | 'undoes'> {
  readonly line: number;
  readonly id: string;
  readonly fields: readonly ReturnType<typeof describeFieldChange>[];
}

export interface ImportRun {
  readonly state: 'running' | 'stopping' | 'stopped' | 'failed' | 'done';
  readonly isDryRun: boolean;
  readonly bytes: number;
  readonly counts: ImportCounts;
  readonly losses: ImportLosses;
  /** The first ones. */
  readonly remarks: readonly (ImportRowDiagnostic | ShownWrite)[];
  readonly error?: Error;
}

export interface Import {
  readonly file: File;
  readonly options: ImportOptions;
  readonly run?: ImportRun;
}

const imports = new Map<string, Signal<Import | undefined>>();

export function importOf(db: string): Signal<Import | undefined> {
  if (!imports.has(db)) imports.set(db, signal());
  return imports.get(db)!;
}

export function isRunning(present: Import | undefined): boolean {
  return present?.run?.state === 'running' || present?.run?.state === 'stopping';
}

/** A file that is chosen again has been mended, and keeps its options. An import that runs keeps its file. */
export function chooseFile(db: string, file: File): void {
  const present = importOf(db);
  if (!isRunning(present.value))
    present.value = { file, options: present.value?.file.name === file.name ? present.value.options : {} };
}

addEventListener('beforeunload', (event) => {
  if ([...imports.values()].some(({ value }) => isRunning(value) && !value?.run?.isDryRun)) event.preventDefault();
});
