/**
 * The `fetch` of Tercet in React Native, whose own `fetch` gives an answer only when it is complete. Its `XMLHttpRequest` reports
 * a text as it arrives, and bytes at their end. The phone's cookie store is not used: see stored-cookies.ts.
 */

import { onAbort } from '../client/requests/waiting.ts';
import { isAnyBlob } from './byte-blob.ts';
import { XhrResponse } from './xhr-response.ts';

interface Xhr {
  readonly readyState: number;
  readonly status: number;
  readonly response: ArrayBuffer;
  readonly responseText: string;
  responseType: 'arraybuffer' | 'text';
  withCredentials: boolean;
  onreadystatechange: () => void;
  onprogress: () => void;
  onload: () => void;
  onerror: () => void;
  ontimeout: () => void;
  open(method: string, url: string): void;
  setRequestHeader(name: string, value: string): void;
  getAllResponseHeaders(): string | null;
  send(body: unknown): void;
  abort(): void;
}

const headersReceived = 2;
/** These answers are lines of JSON that callers read as they come. The name of an attachment cannot begin with `_`. */
const linesUrl = /^[^?]*\/_(news|sync|changes|all_docs)(\?|$)/;
/** A request keeps all the text that it has received. So the endless answer of `_news` ends here, and its caller connects again. */
const newsLengthMax = 1_000_000;

/** React Native can send bytes and its own blobs, but no other blobs. */
export async function sendableBody(body: RequestInit['body']): Promise<RequestInit['body']> {
  return isAnyBlob(body) ? new Uint8Array(await body.arrayBuffer()) : body;
}

export async function fetchByXhr(url: string, init: RequestInit = {}): Promise<Response> {
  const { method = 'GET', signal } = init;
  const body = await sendableBody(init.body);
  signal?.throwIfAborted();
  const request = new (globalThis as unknown as { XMLHttpRequest: new () => Xhr }).XMLHttpRequest();
  const endpoint = linesUrl.exec(url)?.[1];
  request.open(method, url);
  request.responseType = endpoint ? 'text' : 'arraybuffer';
  request.withCredentials = false;
  requestHeadersOf(init).forEach((value, name) => void request.setRequestHeader(name, value));

  return new Promise((resolve, reject) => {
    let response: XhrResponse | undefined;
    let length = 0;
    const stopListening = onAbort(signal ?? undefined, () => fail(signal?.reason));
    const stop = () => {
      stopListening();
      request.abort();
    };
    const fail = (error: unknown) => {
      reject(error);
      response?.fail(error);
      stop();
    };
    const finish = () => {
      response?.end();
      stop();
    };
    const passText = () => {
      const fresh = request.responseText.slice(length);
      length += fresh.length;
      const end = endpoint === 'news' && length > newsLengthMax ? fresh.lastIndexOf('\n') + 1 : 0;
      response?.push(new TextEncoder().encode(end > 0 ? fresh.slice(0, end) : fresh));
      if (end > 0) finish();
    };
    request.onreadystatechange = () => {
      if (request.readyState !== headersReceived) return;
      response = new XhrResponse({ url, status: request.status, headers: responseHeadersOf(request) }, finish);
      resolve(response as unknown as Response);
    };
    // An empty chunk is a sign of life, without which a long download would time out.
    request.onprogress = endpoint ? passText : () => response?.push(new Uint8Array(0));
    request.onload = () => {
      if (endpoint) passText();
      else response?.push(new Uint8Array(request.response));
      finish();
    };
    request.onerror = () => fail(new TypeError('Network request failed'));
    request.ontimeout = () => fail(new TypeError('Network request timed out'));
    request.send(body);
  });
}

function requestHeadersOf({ body, headers: given }: RequestInit): Headers {
  const headers = new Headers(given);
  // Android refuses a body without a type. A form gets its type with its boundary.
  if (body && !headers.has('content-type') && !(body instanceof FormData)) {
    const type = typeof body === 'string' ? 'text/plain;charset=UTF-8' : (body as Blob).type;
    headers.set('content-type', type || 'application/octet-stream');
  }
  // The phone's cache would keep one person's answers for the next one.
  if (!headers.has('cache-control')) headers.set('cache-control', 'no-cache, no-store');
  return headers;
}

function responseHeadersOf(request: Xhr): Headers {
  const headers = new Headers();
  for (const line of request.getAllResponseHeaders()?.split('\r\n') ?? []) {
    const colon = line.indexOf(':');
    if (colon > 0) headers.append(line.slice(0, colon), line.slice(colon + 1).trim());
  }
  return headers;
}
