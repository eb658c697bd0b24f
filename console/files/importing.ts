/** Previews a file and imports it, by the code of `tercet import`. */

import { iterateByteStream } from '../../src/tools/files/byte-streams.ts';
import { describeFieldChange } from '../../src/tools/files/field-edits.ts';
import { type OpenedImportFile, openImportFile } from '../../src/tools/files/import-file.ts';
import type { PlannedWrite } from '../../src/tools/files/import-plans.ts';
import { importRows } from '../../src/tools/files/import-rows.ts';
import { type ImportDocumentRow, ImportExportError, type ImportRowDiagnostic } from '../../src/tools/files/rows.ts';
import { type Import, type ImportRun, importOf, isRunning, type ShownWrite } from './imports.ts';
import { postTo } from './posting.ts';

const previewRowsMax = 10;
const keptCellsMax = 200;
const pieceBytes = 65_536;
export const remarksMax = 1_000;

export interface Preview extends Omit<OpenedImportFile, 'rows'> {
  readonly documents: readonly ImportDocumentRow[];
  readonly remarks: readonly ImportRowDiagnostic[];
  /** The rows before it can be imported. */
  readonly fault?: ImportExportError;
}

export async function previewOf({ file, options }: Import): Promise<Preview> {
  const { rows, ...found } = await openImportFile(file.stream(), options);
  const preview = { ...found, documents: [] as ImportDocumentRow[], remarks: [] as ImportRowDiagnostic[] };
  try {
    for await (const row of rows) {
      const count = row.kind === 'document' ? preview.documents.push(row) : preview.remarks.push(row);
      if (count === previewRowsMax) break;
    }
  } catch (error) {
    if (!(error instanceof ImportExportError)) throw error;
    return { ...preview, fault: error };
  }
  return preview;
}

function amend(db: string, change: Partial<ImportRun>): void {
  const present = importOf(db);
  present.value = { ...present.value!, run: { ...present.value!.run!, ...change } };
}

export async function startImport(db: string, isDryRun: boolean): Promise<void> {
  const present = importOf(db);
  if (isRunning(present.value)) return;
  const { file, options } = present.value!;
  let bytes = 0;
  async function* counted(): AsyncGenerator<Uint8Array> {
    for await (const chunk of iterateByteStream(file.stream())) {
      // A browser gives megabytes at once. The progress would jump, and the page would stand still while it reads them.
      for (let at = 0; at < chunk.length; at += pieceBytes) {
        bytes += Math.min(pieceBytes, chunk.length - at);
        yield chunk.subarray(at, at + pieceBytes);
      }
    }
  }
  const none = { created: 0, unchanged: 0, replaced: 0, updated: 0, bad: 0 };
  const losses = { fields: 0, change: 0, deletion: 0 };
  present.value = { file, options, run: { state: 'running', isDryRun, bytes, counts: none, losses, remarks: [] } };
  try {
    const { rows } = await openImportFile(counted(), options);
    let created = 0;
    let kept = 0;
    for await (const step of importRows(rows, postTo(db), { ...options, dryRun: isDryRun })) {
      const { remarks: earlier, state } = present.value.run!;
      // New documents and unwritten cells would crowd the changes out of the list.
      const writes = step.writes.filter(
        ({ kind, undoes }) => kind !== 'created' || undoes || ++created <= previewRowsMax,
      );
      const cells = step.keptCells.filter(() => ++kept <= keptCellsMax);
      const added = [...step.remarks, ...(isDryRun ? [...cells, ...writes.map(shownWrite)] : [])].sort(
        (one, other) => one.line - other.line,
      );
      amend(db, {
        bytes,
        counts: step.counts,
        losses: step.losses,
        remarks: [...earlier, ...added].slice(0, remarksMax),
      });
      if (state === 'stopping') return amend(db, { state: 'stopped' });
    }
    amend(db, { state: 'done' });
  } catch (error) {
    amend(db, { state: 'failed', error: error as Error });
  }
}

function shownWrite({ fields, kind, row: { id, line }, undoes }: PlannedWrite): ShownWrite {
  return { kind, undoes, line, id, fields: fields.map(describeFieldChange) };
}

/** The batch that is on its way is awaited, so the counts say exactly what was written. */
export function stopImport(db: string): void {
  amend(db, { state: 'stopping' });
}
