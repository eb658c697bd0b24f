/** The answers of xhr-fetch.ts. They have what Tercet reads of a `Response`, and the methods that give an app the whole body. */

import { ByteBlob, joinBytes } from './byte-blob.ts';
import { Utf8Decoder } from './utf8-decoder.ts';

type ReadResult = { done: false; value: Uint8Array } | { done: true; value?: undefined };

export class XhrResponse {
  readonly url: string;
  readonly status: number;
  readonly statusText = '';
  readonly ok: boolean;
  readonly headers: Headers;
  readonly body: { getReader(): { read(): Promise<ReadResult>; cancel(): Promise<void> } };
  readonly #chunks: Uint8Array[] = [];
  #outcome: { readonly kind: 'ended' } | { readonly kind: 'failed'; readonly error: unknown } | undefined;
  #wake = () => {};

  constructor({ headers, status, url }: Pick<Response, 'headers' | 'status' | 'url'>, cancel: () => void) {
    this.url = url;
    this.status = status;
    this.ok = status >= 200 && status < 300;
    this.headers = headers;
    this.body = { getReader: () => ({ read: () => this.#read(), cancel: async () => cancel() }) };
  }

  push(chunk: Uint8Array): void {
    if (!this.#outcome) this.#chunks.push(chunk);
    this.#wake();
  }

  end(): void {
    this.#outcome ??= { kind: 'ended' };
    this.#wake();
  }

  fail(error: unknown): void {
    this.#outcome ??= { kind: 'failed', error };
    this.#wake();
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    const chunks: Uint8Array[] = [];
    for (let next = await this.#read(); !next.done; next = await this.#read()) chunks.push(next.value);
    return joinBytes(chunks).buffer;
  }

  async blob(): Promise<ByteBlob> {
    return new ByteBlob([await this.arrayBuffer()], { type: this.headers.get('content-type') ?? '' });
  }

  async text(): Promise<string> {
    return new Utf8Decoder().decode(new Uint8Array(await this.arrayBuffer()));
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text());
  }

  async #read(): Promise<ReadResult> {
    while (this.#chunks.length === 0 && !this.#outcome)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    const value = this.#chunks.shift();
    if (value) return { done: false, value };
    if (this.#outcome?.kind === 'failed') throw this.#outcome.error;
    return { done: true };
  }
}
