/** Updates of Yjs that no editor would write, and that take Yjs long. */

import { createEncoder, toUint8Array, writeAny, writeUint8, writeVarString, writeVarUint } from 'lib0/encoding';

type Place = readonly [client: number, clock: number];

export interface Piece {
  /** A text, a list of values, or the name of a format. Absent: an embedded list. */
  readonly content?: string | readonly unknown[] | { readonly format: string };
  readonly after?: Place;
  /** The embedded list that has the piece. By default the piece is in the shared text. */
  readonly within?: Place;
}

export interface Author {
  readonly client: number;
  readonly clock?: number;
  readonly pieces: readonly Piece[];
}

export type Deletion = readonly [client: number, ranges: readonly (readonly [clock: number, length: number])[]];

export function times<Item>(length: number, make: (at: number) => Item): Item[] {
  return Array.from({ length }, (_, at) => make(at));
}

export function craftUpdate(authors: readonly Author[], deletions: readonly Deletion[] = []): Uint8Array {
  const encoder = createEncoder();
  const write = (...numbers: readonly number[]) => {
    for (const number of numbers) writeVarUint(encoder, number);
  };
  const writePiece = ({ after, content, within }: Piece) => {
    const kind = content === undefined ? 7 : typeof content === 'string' ? 4 : 'format' in content ? 6 : 8;
    writeUint8(encoder, after === undefined ? kind : kind + 128);
    write(...(after ?? (within === undefined ? [1] : [0, ...within])));
    if (after === undefined && within === undefined) writeVarString(encoder, 'text');
    if (content === undefined) write(0);
    else if (typeof content === 'string') writeVarString(encoder, content);
    else if ('format' in content) for (const text of [content.format, 'true']) writeVarString(encoder, text);
    else {
      write(content.length);
      for (const value of content) writeAny(encoder, value as string);
    }
  };
  write(authors.length);
  for (const { client, clock = 0, pieces } of authors) {
    write(pieces.length, client, clock);
    for (const piece of pieces) writePiece(piece);
  }
  write(deletions.length);
  for (const [client, ranges] of deletions) {
    write(client, ranges.length);
    for (const range of ranges) write(...range);
  }
  return toUint8Array(encoder);
}
