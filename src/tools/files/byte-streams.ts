/** Helpers with which the readers of import files iterate over, peek into and join streams, in Node and browsers. */

export type ByteStream = AsyncIterable<Uint8Array> | ReadableStream<Uint8Array>;

/** Safari cannot iterate over a stream. */
export async function* iterateByteStream(bytes: ByteStream): AsyncGenerator<Uint8Array> {
  if (!('getReader' in bytes)) return yield* bytes;
  const reader = bytes.getReader();
  try {
    for (let read = await reader.read(); !read.done; read = await reader.read()) yield read.value;
  } finally {
    // Cancelling does nothing to a stream that has ended, and repeats the error of one that has failed.
    await reader.cancel();
  }
}

/**
 * Reads ahead until `isEnough` says so, or the source ends. `all` begins with the first item again. A failure of the source
 * is thrown by `all` in its place, so the items before it are not lost.
 */
export async function peekAsyncIterator<Item>(
  source: AsyncGenerator<Item>,
  isEnough: (item: Item) => boolean,
): Promise<{ readonly first: readonly Item[]; readonly all: AsyncGenerator<Item> }> {
  const first: Item[] = [];
  let failure: { readonly cause: unknown } | undefined;
  try {
    for (let next = await source.next(); !next.done; next = await source.next()) {
      first.push(next.value);
      if (isEnough(next.value)) break;
    }
  } catch (cause) {
    if (first.length === 0) throw cause;
    failure = { cause };
  }
  async function* all(): AsyncGenerator<Item> {
    try {
      yield* first;
      if (failure !== undefined) throw failure.cause;
      yield* source;
    } finally {
      await source.return(undefined);
    }
  }
  return { first, all: all() };
}

/** For {@link peekAsyncIterator}: the chunks have this length together. */
export function createEnoughBytesPredicate(length: number): (chunk: { readonly length: number }) => boolean {
  let sum = 0;
  return (chunk) => {
    sum += chunk.length;
    return sum >= length;
  };
}

export function concatByteChunks(chunks: readonly Uint8Array[]): Uint8Array {
  if (chunks.length === 1) return chunks[0]!;
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

export function countLineFeeds(text: string): number {
  let count = 0;
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) count += 1;
  return count;
}

/** Makes a line feed of each line end. */
export function withLineFeeds(text: string): string {
  return text.replace(/\r\n?/g, '\n');
}
