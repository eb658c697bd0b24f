/** Changes reach a device on a connection that is open already. So a test that takes the network away has to stop that one too. */

/** Calls `beforeChunk` for each chunk of an answer of `_news`. The chunk waits for its promise, and its error breaks the connection. */
export function relayNews(url: unknown, answer: Response, beforeChunk: () => unknown): Response {
  if (!String(url).includes('/_news') || !answer.body) return answer;
  const relay = new TransformStream<Uint8Array, Uint8Array>({
    async transform(chunk, out) {
      await beforeChunk();
      out.enqueue(chunk);
    },
  });
  return new Response(answer.body.pipeThrough(relay), answer);
}

/** A `fetch` whose requests fail while `isCut`, and whose waiting connection then breaks at its next line. */
export function cuttable(isCut: (url: string) => boolean, send: typeof fetch = fetch): typeof fetch {
  return async (url, init) => {
    const check = () => {
      if (isCut(String(url))) throw new TypeError('no network');
    };
    check();
    return relayNews(url, await send(url, init), check);
  };
}

/**
 * A `fetch` for a test that acts in the middle of a push, of which the device must hear nothing meanwhile. Batches wait for the
 * push's answer, and a push that loses its answer takes the waiting connection along.
 */
export function holdingNewsInPushes(send: typeof fetch): typeof fetch {
  const newLine = (): { pushes?: Promise<unknown> } => ({});
  let current = newLine();
  return async (url, init) => {
    const line = current;
    const answer = send(url, init);
    if (String(url).endsWith('/_bulk_docs')) {
      line.pushes = Promise.all([line.pushes, answer]);
      line.pushes.catch(() => (current = newLine()));
    }
    return relayNews(url, await answer, () => line.pushes);
  };
}
