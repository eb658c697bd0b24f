/** Reads the body of an answer as lines or as one text, for the client library and the browser device. */

export async function* readResponseLines(chunks: AsyncIterable<Uint8Array>): AsyncIterable<string> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    yield* lines;
  }
  yield rest;
}

/** The lines of a JSON text as one. */
export async function readResponseText(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  let text = '';
  for await (const line of readResponseLines(chunks)) text += line;
  return text;
}
