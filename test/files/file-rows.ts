import { nodePlatform } from '../../src/cli/input/node-platform.ts';
import { writeJsonText } from '../../src/document/json/json-text.ts';
import { readFile } from '../../src/files/read-file.ts';
import { FileFault, type ReadOptions } from '../../src/files/rows.ts';

/** The bytes in chunks of these lengths, over and over. */
export async function* inChunks(file: string | Uint8Array, lengths: readonly number[] = [65_536]) {
  const bytes = typeof file === 'string' ? Buffer.from(file) : file;
  for (let at = 0, turn = 0; at < bytes.length; turn += 1) {
    const length = lengths[turn % lengths.length]!;
    yield bytes.subarray(at, at + length);
    at += length;
  }
}

/** Everything that reading a file gives. `said` has the remarks, and the fault that ended the reading. */
export async function read(file: string | Uint8Array, options: ReadOptions = {}, lengths?: readonly number[]) {
  const found = {
    documents: [] as string[],
    bodies: [] as unknown[],
    lines: [] as number[],
    said: [] as string[],
  };
  const say = (what: string, option: string | undefined) => found.said.push(option ? `${what} [${option}]` : what);
  try {
    for await (const row of (await readFile(inChunks(file, lengths), options, nodePlatform)).rows) {
      if (row.kind === 'document') {
        const { _id, ...body } = row.document;
        found.documents.push(writeJsonText(row.document));
        found.bodies.push(body);
        found.lines.push(row.line);
      } else say(`${row.kind} ${row.line}: ${row.text}`, row.option);
    }
  } catch (error) {
    if (!(error instanceof FileFault)) throw error;
    say(`fault: ${error.message}`, error.option);
  }
  return found;
}
