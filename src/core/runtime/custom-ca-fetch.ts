/**
 * A `fetch` that trusts the certificate authorities of `--tls-ca`, for CLI commands and for the keys of identity
 * providers. Node's own `fetch` takes no authorities, so it uses `node:https`, without redirects and compression.
 */

import { Agent, request as httpsRequest } from 'node:https';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { ReadableStream } from 'node:stream/web';
import type { TlsConnectOptionsSource } from './tls-certificates.ts';

/** `Response` throws when it gets a body with one of these status codes. */
const withoutBody: ReadonlySet<number> = new Set([204, 205, 304]);

export function createFetchWithCustomCa(tlsOptions: TlsConnectOptionsSource): typeof fetch {
  const agent = new Agent({ keepAlive: true });
  return (input, init = {}) => {
    const url = new URL(input instanceof Request ? input.url : input);
    const context = tlsOptions();
    const isOwn = url.protocol === 'https:' && context.secureContext !== undefined;
    return isOwn ? send(url, init, { agent, ...context }) : fetch(input, init);
  };
}

function send(url: URL, { body, headers, method = 'GET', signal }: RequestInit, connection: object): Promise<Response> {
  return new Promise((resolve, reject) => {
    const fail = (cause: unknown) => reject(signal?.aborted ? signal.reason : new TypeError('fetch failed', { cause }));
    const request = httpsRequest(url, {
      ...connection,
      method,
      headers: Object.fromEntries(new Headers(headers)),
      ...(signal && { signal }),
    });
    request.on('error', fail);
    request.once('response', (response) => {
      const { rawHeaders, statusCode: status = 0 } = response;
      const names = new Headers();
      for (let at = 0; at < rawHeaders.length; at += 2) names.append(rawHeaders[at] ?? '', rawHeaders[at + 1] ?? '');
      const content = withoutBody.has(status) || method === 'HEAD' ? null : Readable.toWeb(response);
      if (content === null) response.resume();
      resolve(new Response(content as ConstructorParameters<typeof Response>[0], { status, headers: names }));
    });
    if (body instanceof Blob) request.setHeader('content-length', body.size);
    const stream = body instanceof Blob ? body.stream() : body;
    if (stream instanceof ReadableStream) pipeline(Readable.fromWeb(stream), request).catch(fail);
    else request.end(stream ?? undefined);
  });
}
