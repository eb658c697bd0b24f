/**
 * Writes and reads the data of one point: pieces and large tables, one after the other, cut into objects. Each is compressed by
 * itself and has a checksum, so a reader fetches only its range.
 */

import { createHash } from 'node:crypto';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { ObjectByteRange, ObjectRequestOptions, ObjectStore } from '../../../storage/objects/object-store.ts';
import {
  DamagedPointError,
  getPointObject,
  type PointDataRange,
  type PointManifest,
  type PointTable,
} from './manifest.ts';
import { pointObjectNames } from './object-names.ts';

/** A frame ends with the line that passes this length. */
const frameLengthMin = 262_144;
const frameHeaderBytes = 4;
const inlineTableLengthMax = 4_000;
const rowsPerBlock = 500;
const uploadsAtOnce = 4;
export const pointReadsAtOnce = 16;

type PointIdentity = Pick<PointManifest, 'id' | 'number'>;

export class PointDataWriter {
  /** The objects whose uploads have begun. */
  readonly objects: [bytes: number, checksum: string][] = [];
  readonly #store: ObjectStore;
  readonly #point: PointIdentity;
  readonly #objectBytes: number;
  readonly #request: ObjectRequestOptions;
  readonly #uploads = new BoundedTaskGroup(uploadsAtOnce);
  #held: Buffer[] = [];
  #bytes = 0;

  constructor(store: ObjectStore, point: PointIdentity, objectBytes: number, request: ObjectRequestOptions) {
    this.#store = store;
    this.#point = point;
    this.#objectBytes = objectBytes;
    this.#request = request;
  }

  async addLines(lines: AsyncIterable<string> | Iterable<string>): Promise<PointDataRange> {
    const offset = this.#bytes;
    const digest = createHash('sha256');
    let text = '';
    const endFrame = () => {
      const packed = deflateRawSync(text);
      const frame = Buffer.concat([Buffer.alloc(frameHeaderBytes), packed]);
      frame.writeUInt32BE(packed.length);
      digest.update(frame);
      text = '';
      return this.#append(frame);
    };
    for await (const line of lines) {
      text += `${line}\n`;
      if (text.length >= frameLengthMin) await endFrame();
    }
    if (text !== '') await endFrame();
    return [offset, this.#bytes - offset, digest.digest('hex').slice(0, 32)];
  }

  /** @param keyOf spreads the rows over blocks, so that a reader of one key fetches one block */
  async addTable<Row>(rows: readonly Row[], keyOf?: (row: Row) => string): Promise<PointTable<Row> | undefined> {
    if (rows.length === 0) return undefined;
    if (rows.length <= rowsPerBlock && JSON.stringify(rows).length <= inlineTableLengthMax) return { rows };
    const length = keyOf === undefined ? 1 : Math.ceil(rows.length / rowsPerBlock);
    const groups = Array.from({ length }, (): Row[] => []);
    for (const row of rows) groups[keyOf === undefined ? 0 : blockOf(keyOf(row), length)]!.push(row);
    const blocks: PointDataRange[] = [];
    for (const group of groups) blocks.push(await this.addLines(group.map((row) => JSON.stringify(row))));
    return { count: rows.length, blocks };
  }

  /** Resolves when all data is durable. */
  async end(): Promise<void> {
    const rest = Buffer.concat(this.#held);
    if (rest.length > 0) await this.#upload(rest);
    await this.#uploads.allDone();
  }

  /** Waits for the uploads of a point that is given up. Their failures matter no more. */
  async abandon(): Promise<void> {
    await Promise.allSettled([this.#uploads.allDone()]);
  }

  async #append(frame: Buffer): Promise<void> {
    this.#held.push(frame);
    this.#bytes += frame.length;
    while (this.#bytes >= (this.objects.length + 1) * this.#objectBytes) {
      const all = Buffer.concat(this.#held);
      this.#held = [all.subarray(this.#objectBytes)];
      await this.#upload(all.subarray(0, this.#objectBytes));
    }
  }

  async #upload(bytes: Buffer): Promise<void> {
    const name = pointObjectNames.data(this.#point, this.objects.length);
    this.objects.push([bytes.length, sha256Digest128(bytes)]);
    await this.#uploads.begin(1, async () => {
      if ((await this.#store.put(name, bytes, this.#request)) === 'exists')
        throw DamagedPointError.ofObject(this.#point.number, name, 'changed');
    });
  }
}

function blockOf(key: string, blocks: number): number {
  return Number.parseInt(sha256Digest128(Buffer.from(key)).slice(0, 8), 16) % blocks;
}

export interface PointObjectPart extends ObjectByteRange {
  readonly name: string;
  /** Where the part begins in the point's data. */
  readonly offset: number;
}

/** The ranges of objects that make up a range of the point's data. */
export function objectPartsOfRange(manifest: PointManifest, { end, start }: ObjectByteRange): PointObjectPart[] {
  const parts: PointObjectPart[] = [];
  for (let offset = start; offset < end;) {
    const objectBytes = manifest.objects[0]![0];
    const [index, from] = [Math.floor(offset / objectBytes), offset % objectBytes];
    const to = Math.min(objectBytes, from + end - offset);
    parts.push({ name: pointObjectNames.data(manifest, index), start: from, end: to, offset });
    offset += to - from;
  }
  return parts;
}

/** The caller still has to check the checksum of its range. @throws DamagedPointError */
export async function readPointObjectPart(
  store: ObjectStore,
  { number }: PointManifest,
  { end, name, start }: PointObjectPart,
  request: ObjectRequestOptions,
): Promise<Uint8Array> {
  const bytes = await getPointObject(store, { name, number }, { ...request, range: { start, end } });
  if (bytes.length !== end - start) throw DamagedPointError.ofObject(number, name, 'changed');
  return bytes;
}

export function changedRangeError(manifest: PointManifest, [offset, bytes]: PointDataRange, what: string) {
  const parts = objectPartsOfRange(manifest, { start: offset, end: offset + bytes });
  const more = parts.length > 1 ? ` or one of the next ${parts.length - 1} objects` : '';
  return new DamagedPointError(manifest.number, `${what} has changed in ${parts[0]!.name}${more}.`);
}

/** Reads a whole object. @throws DamagedPointError */
export async function verifyPointObject(
  store: ObjectStore,
  manifest: PointManifest,
  index: number,
  request: ObjectRequestOptions,
): Promise<Uint8Array> {
  const name = pointObjectNames.data(manifest, index);
  const bytes = await getPointObject(store, { name, number: manifest.number }, request);
  if (sha256Digest128(bytes) !== manifest.objects[index]![1])
    throw DamagedPointError.ofObject(manifest.number, name, 'changed');
  return bytes;
}

/** Takes the objects of a point in their order, and gives the lines of each frame that is complete, with its offset. */
export function createPointFrameReader() {
  let [held, offset] = [Buffer.alloc(0), 0];
  return function* (object: Uint8Array): Generator<{ readonly offset: number; readonly lines: Iterable<string> }> {
    held = Buffer.concat([held, object]);
    while (held.length >= frameHeaderBytes && held.length >= frameHeaderBytes + held.readUInt32BE()) {
      const frame = held.subarray(0, frameHeaderBytes + held.readUInt32BE());
      yield { offset, lines: linesOfFrames((at, bytes) => frame.subarray(at, at + bytes), frame.length) };
      held = held.subarray(frame.length);
      offset += frame.length;
    }
  };
}

/** The lines of a range whose checksum is right. One frame is in memory at a time. */
export function* linesOfFrames(read: (offset: number, bytes: number) => Buffer, length: number): Generator<string> {
  for (let offset = 0; offset < length;) {
    const bytes = read(offset, frameHeaderBytes).readUInt32BE();
    yield* inflateRawSync(read(offset + frameHeaderBytes, bytes))
      .toString()
      .slice(0, -1)
      .split('\n');
    offset += frameHeaderBytes + bytes;
  }
}

/** @param keys reads only the blocks with these keys, which have other rows too @throws DamagedPointError */
export async function readPointTable<Row>(
  store: ObjectStore,
  manifest: PointManifest,
  table: PointTable<Row> | undefined,
  { keys, signal }: ObjectRequestOptions & { readonly keys?: readonly string[] | undefined },
): Promise<readonly Row[]> {
  if (table === undefined || 'rows' in table) return table?.rows ?? [];
  const readBlocks = async (blocks: readonly PointDataRange[]) => {
    const [start, [lastOffset, lastBytes]] = [blocks[0]![0], blocks.at(-1)!];
    const parts: Uint8Array[] = [];
    for (const part of objectPartsOfRange(manifest, { start, end: lastOffset + lastBytes }))
      parts.push(await readPointObjectPart(store, manifest, part, { signal }));
    const all = Buffer.concat(parts);
    return blocks.flatMap((range) => {
      const block = all.subarray(range[0] - start, range[0] - start + range[1]);
      if (sha256Digest128(block) !== range[2]) throw changedRangeError(manifest, range, 'A table of the manifest');
      const lines = linesOfFrames((offset, bytes) => block.subarray(offset, offset + bytes), block.length);
      return Array.from(lines, (line) => JSON.parse(line) as Row);
    });
  };
  if (keys === undefined) return readBlocks(table.blocks);
  const wanted = new Set(keys.map((key) => table.blocks[blockOf(key, table.blocks.length)]!));
  return (await Promise.all([...wanted].map((block) => readBlocks([block])))).flat();
}
