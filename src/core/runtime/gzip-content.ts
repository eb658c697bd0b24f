/** Streams that gunzip, count and MD5-hash uploaded bytes, for HTTP request bodies and compressed attachments. */

import { createHash } from 'node:crypto';
import { createGunzip } from 'node:zlib';
import { failure } from '../errors/errors.ts';

/** Decompresses while streaming. The consumer must limit the bytes that it takes. */
export async function* gunzipStream(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const decoder = createGunzip();
  let sourceError: unknown;
  const pump = async (): Promise<void> => {
    for await (const chunk of source) {
      if (decoder.destroyed) return;
      if (!decoder.write(chunk)) await new Promise((resolve) => decoder.once('drain', resolve).once('close', resolve));
    }
    decoder.end();
  };
  const pumping = pump().catch((error: unknown) => {
    sourceError = error;
    decoder.destroy(error instanceof Error ? error : new Error(String(error)));
  });
  try {
    for await (const chunk of decoder) yield chunk;
  } catch {
    throw sourceError ?? failure('bad_request', 'The gzip content is damaged.');
  } finally {
    decoder.destroy();
    await pumping;
  }
}

/** Passes bytes on. Their number and digest are known once all have passed. */
export class Md5AndLengthStream implements AsyncIterable<Uint8Array> {
  length = 0;
  readonly #content: AsyncIterable<Uint8Array>;
  readonly #md5 = createHash('md5');

  constructor(content: AsyncIterable<Uint8Array>) {
    this.#content = content;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for await (const chunk of this.#content) {
      this.length += chunk.length;
      this.#md5.update(chunk);
      yield chunk;
    }
  }

  /** `md5-<base64>`, as CouchDB writes it. Can be called only once, at the end. */
  digest(): string {
    return `md5-${this.#md5.digest('base64')}`;
  }
}
