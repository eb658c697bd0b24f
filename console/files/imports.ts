/** The import of each database. It goes on while the person looks at other pages, and the browser asks before it ends one. */

import { type Signal, signal } from '@preact/signals';
import type { ImportCounts } from '../../src/files/import-rows.ts';
import type { ImportFileOptions, ImportRowDiagnostic } from '../../src/files/rows.ts';

export type ImportOptions = ImportFileOptions & { readonly overwrite?: boolean | undefined };

export interface ImportRun {
  readonly state: 'running' | 'stopping' | 'stopped' | 'failed' | 'done';
  readonly bytes: number;
  readonly counts: ImportCounts;
  /** The first ones. */
  readonly remarks: readonly ImportRowDiagnostic[];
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
  if ([...imports.values()].some(({ value }) => isRunning(value))) event.preventDefault();
});
