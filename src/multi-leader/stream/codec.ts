/**
 * The bytes of the stream between leaders. A question is JSON. An answer is JSON, too, followed by the binary parts that it refers to:
 *
 *   answer   u32 length │ JSON │ parts: u32 length │ bytes
 *   rows     leaves: u8 0 │ utf8 id │ utf8 revision      the leaf is only named
 *                    u8 1 │ revision                     the leaf comes whole; see cluster/revision-bytes.ts
 */

import {
  type PreparedRevision,
  prepareRevision,
  readRevision,
  writeRevision,
} from '../../cluster/revision-bytes.ts';
import type { WholeRevision } from '../../database/reading/whole-documents.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { objectIn } from '../../peers/peer-json.ts';
import type { Position } from '../../replication/position.ts';
import type { Refusal } from '../../replicator/endpoint.ts';
import type { Batch, BatchQuestion, News, NewsQuestion } from '../core/stream-model.ts';

/** The changes of a batch, in parts that are written one by one. All leaves of a document are in one part. */
export type Rows = readonly Uint8Array[];

export type NamedLeaf = readonly [id: string, revision: string];

/** The most bytes of an answer with revisions or with a content, unless one document has more. */
export const fetchedBytesMax = 1_048_576;

/** The questions by their names in peers/messages.ts. */
export interface Questions {
  /** `heardElsewhere`: nodes whose writes reach the reader on another way, so that their bodies need not come along. */
  readonly streamNews: NewsQuestion & { readonly heardElsewhere: readonly string[] };
  /** `ids`: only the leaves of these documents are wanted. A node of release 0.3.0 ignores that, and gives its whole feed. */
  readonly streamBatch: BatchQuestion & { readonly ids?: readonly string[] | undefined };
  /** `end`: that of the feed which named the leaves. */
  readonly streamRevisions: {
    readonly database: string;
    readonly end: Position;
    readonly leaves: readonly NamedLeaf[];
  };
  readonly streamContent: { readonly database: string; readonly blob: string; readonly start: number };
}

/** In the JSON of an answer, the rows of a batch are the number of its parts. */
export interface Answers {
  readonly streamNews: News<number>;
  readonly streamBatch: { readonly batch: Batch<number> | undefined };
  /** The parts have the first `answered` leaves, or those that came from them. */
  readonly streamRevisions: { readonly answered: number; readonly failed: readonly Refusal[] };
  /** `fault`: why this content cannot be read. */
  readonly streamContent: { readonly fault?: string };
}

export interface Answer<Name extends keyof Answers> {
  readonly json: Answers[Name];
  readonly parts: Rows;
}

export function encodeAnswer({ json, parts }: Answer<keyof Answers>): Uint8Array {
  const all = [Buffer.from(JSON.stringify(json)), ...parts];
  const writer = new ByteWriter(all.reduce((sum, { length }) => sum + 4 + length, 0));
  for (const part of all) writer.u32(part.length).bytes(part);
  return writer.written();
}

/** The parts are views of `bytes`. @throws GarbageError */
export function decodeAnswer<Name extends keyof Answers>(bytes: Uint8Array): Answer<Name> {
  const reader = new ByteReader(bytes);
  const json: unknown = objectIn(reader.bytes(reader.u32()));
  const parts: Uint8Array[] = [];
  while (!reader.isAtEnd) parts.push(reader.bytes(reader.u32()));
  return { json: json as Answers[Name], parts };
}

const [named, whole] = [0, 1];

/** Gathers leaves into {@link Rows}. */
export class RowsWriter {
  hasBodies = false;
  readonly #isOldest: boolean;
  readonly #parts: Uint8Array[] = [];
  #leaves: (NamedLeaf | PreparedRevision)[] = [];
  #bytesInParts = 0;
  #bytesMaxOfLeaves = 0;

  /** @param isOldest see cluster/revision-bytes.ts */
  constructor(isOldest = false) {
    this.#isOldest = isOldest;
  }

  /** At least the size of all leaves so far. */
  get bytes(): number {
    return this.#bytesInParts + this.#bytesMaxOfLeaves;
  }

  name(leaf: NamedLeaf): void {
    this.#leaves.push(leaf);
    this.#bytesMaxOfLeaves += 5 + 3 * (leaf[0].length + leaf[1].length);
  }

  carry(revision: WholeRevision): void {
    const prepared = prepareRevision(revision, revision.path.ids, this.#isOldest);
    this.#leaves.push(prepared);
    this.#bytesMaxOfLeaves += 1 + prepared.bytesMax;
    this.hasBodies = true;
  }

  /** Ends the present part, and returns all parts. */
  endPart(): Rows {
    if (this.#leaves.length === 0) return this.#parts;
    const writer = new ByteWriter(this.#bytesMaxOfLeaves);
    for (const leaf of this.#leaves) {
      if ('revision' in leaf) writeRevision(writer.u8(whole), leaf);
      else writer.u8(named).utf8(leaf[0]).utf8(leaf[1]);
    }
    const part = writer.written();
    this.#parts.push(part);
    this.#bytesInParts += part.length;
    this.#leaves = [];
    this.#bytesMaxOfLeaves = 0;
    return this.#parts;
  }
}

export interface Leaves {
  /** The leaves of each document, also the carried ones. */
  readonly all: ReadonlyMap<string, readonly string[]>;
  readonly carried: readonly WholeRevision[];
}

/** @throws GarbageError */
export function decodeLeaves(part: Uint8Array): Leaves {
  const reader = new ByteReader(part);
  const all = new Map<string, string[]>();
  const carried: WholeRevision[] = [];
  while (!reader.isAtEnd) {
    const leaf = reader.u8() === whole ? readRevision(reader).revision : undefined;
    const { id, revision } = leaf ?? { id: reader.utf8(), revision: reader.utf8() };
    if (leaf !== undefined) carried.push(leaf);
    const others = all.get(id);
    if (others === undefined) all.set(id, [revision]);
    else others.push(revision);
  }
  return { all, carried };
}
