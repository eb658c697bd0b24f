/** A proxy or virus scanner that holds answers back, as a wrapper of `fetch`. It keeps the node's chunks apart. */

/** `all` and `body` wait for the end of an answer, with or without its headers. `4 KB` also passes a full buffer on. */
export const bufferings = ['all', 'body', '4 KB'] as const;
export type Buffering = (typeof bufferings)[number];

export function bufferingProxy(send: typeof fetch, buffering: Buffering): typeof fetch {
  return async (url, init) => {
    const answer = await send(url, init);
    if (answer.body === null) return answer;
    if (buffering === 'all') return new Response(await answer.arrayBuffer(), answer);
    const held: Uint8Array[] = [];
    const flush = (next: TransformStreamDefaultController) => {
      for (const chunk of held.splice(0)) next.enqueue(chunk);
    };
    const buffer = new TransformStream<Uint8Array>({
      transform(chunk, next) {
        held.push(chunk);
        if (buffering === '4 KB' && Buffer.concat(held).length >= 4_096) flush(next);
      },
      flush,
    });
    return new Response(answer.body.pipeThrough(buffer), answer);
  };
}
