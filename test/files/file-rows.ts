import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { nodeJsImportDecodersAndDigest } from '../../src/tools/cli/input/import-platform.ts';
import { openImportFile } from '../../src/tools/files/import-file.ts';
import { ImportExportError, type ImportFileOptions } from '../../src/tools/files/rows.ts';

/** The bytes in chunks of these lengths, over and over. */
export async function* inChunks(file: string | Uint8Array, lengths: readonly number[] = [65_536]) {
  const bytes = typeof file === 'string' ? Buffer.from(file) : file;
  for (let at = 0, chunkIndex = 0; at < bytes.length; chunkIndex += 1) {
    const length = lengths[chunkIndex % lengths.length]!;
    yield bytes.subarray(at, at + length);
    at += length;
  }
}

/** Everything that reading a file gives. `said` has the remarks, and the fault that ended the reading. */
export async function read(file: string | Uint8Array, options: ImportFileOptions = {}, lengths?: readonly number[]) {
  const found = {
    documents: [] as string[],
    bodies: [] as unknown[],
    lines: [] as number[],
    said: [] as string[],
  };
  const say = (what: string, option: string | undefined) => found.said.push(option ? `${what} [${option}]` : what);
  try {
    for await (const row of (await openImportFile(inChunks(file, lengths), options, nodeJsImportDecodersAndDigest))
      .rows) {
      if (row.kind === 'document') {
        const { _id, ...body } = row.document;
        found.documents.push(stringifyLosslessJson(row.document));
        found.bodies.push(body);
        found.lines.push(row.line);
      } else say(`${row.kind} ${row.line}: ${row.text}`, row.option);
    }
  } catch (error) {
    if (!(error instanceof ImportExportError)) throw error;
    say(`fault: ${error.message}`, error.option);
  }
  return found;
}
