/**
 * An S3 store on 127.0.0.1 with one bucket in memory, written from the documentation of S3. It checks signatures with code of its own,
 * repeats the key id and the signature in its errors as S3 does, logs requests, and fails as a test tells it to.
 */

import { createHash, createHmac } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { S3Settings } from '../../src/storage/objects/open-object-store.ts';
import type { IssuedFiles } from '../network/certificates.ts';

export type S3MockAction = 'put' | 'get' | 'list' | 'delete';

export interface S3MockRequest {
  readonly action: S3MockAction;
  readonly bucket: string;
  /** Has the prefix of the location. It is empty for a list. */
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  /** Of the request's body. */
  readonly bytes: number;
  /** Of the answer's body, once there is one. */
  answerBytes: number;
}

interface Answer {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/**
 * - An answer with a `code` becomes an error of S3.
 * - `reset` and `silence` come in place of the work.
 * - After the work, `lost_answer` ends the connection. `cut_body` and `silent_body` send half of the body first.
 */
export type S3MockFault =
  (Answer & { readonly code?: string }) | 'reset' | 'silence' | 'lost_answer' | 'cut_body' | 'silent_body';

interface S3MockOptions {
  readonly bucket?: string;
  /** The time with which signatures are compared. */
  readonly now?: () => number;
  readonly region?: string;
  readonly tls?: IssuedFiles;
}

export interface S3Mock {
  readonly endpoint: string;
  readonly bucket: string;
  /** For `openObjectStore`. */
  readonly settings: S3Settings;
  /** The same for a command: its `--s3-…` flags, and the variables with the key. */
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** By key. A test may change them. */
  readonly objects: Map<string, Uint8Array>;
  /** A store begins with one list of a single key, by which it checks the bucket. */
  readonly requests: S3MockRequest[];
  /** The key that the store accepts. A test may change it. */
  key: { readonly keyId: string; readonly secret: string; readonly sessionToken?: string };
  /** What the key may do. */
  readonly rights: Set<S3MockAction>;
  /** Habits of other stores and of proxies. */
  readonly ignores: Set<'if-none-match' | 'range' | 'encoding-type'>;
  pageKeysMax: number;
  /** Is asked for each request. It may wait, which holds the request. */
  fault: ((request: S3MockRequest) => S3MockFault | undefined | Promise<S3MockFault | undefined>) | undefined;
  /** The next requests get these faults, before `fault` is asked. */
  failNext(...faults: readonly S3MockFault[]): void;
  /** Nothing listens until `resume`. The objects stay. */
  close(): Promise<void>;
  resume(): Promise<void>;
}

export async function startS3Mock({
  bucket = 'bucket',
  now = Date.now,
  region = 'us-east-1',
  tls,
}: S3MockOptions = {}): Promise<S3Mock> {
  const nextFaults: S3MockFault[] = [];
  const server = tls ? createTlsServer({ cert: readFileSync(tls.cert), key: readFileSync(tls.key) }) : createServer();
  const listen = async (port: number) => void (await once(server.listen(port, '127.0.0.1'), 'listening'));
  await listen(0);
  const { port } = server.address() as AddressInfo;
  const endpoint = `${tls ? 'https' : 'http'}://127.0.0.1:${port}`;
  const key = { keyId: 'MOCKKEYID7Q2X', secret: 'mock/Secret+9fK3zW' };
  const mock: S3Mock = {
    endpoint,
    bucket,
    settings: { endpoint, region, ...key },
    flags: ['--s3-endpoint', endpoint, '--s3-region', region],
    environment: { TERCET_S3_KEY_ID: key.keyId, TERCET_S3_SECRET: key.secret },
    objects: new Map(),
    requests: [],
    key,
    rights: new Set(['put', 'get', 'list', 'delete']),
    ignores: new Set(),
    pageKeysMax: 1_000,
    fault: undefined,
    failNext: (...faults) => void nextFaults.push(...faults),
    close: () => new Promise((resolve) => server.close(() => resolve()).closeAllConnections()),
    resume: () => listen(port),
  };

  server.on('request', async (incoming: IncomingMessage, response: ServerResponse) => {
    // A client that is killed leaves half a request, which S3 drops too.
    const body = await buffer(incoming).catch(() => undefined);
    if (body === undefined) return;
    const request = parseRequest(incoming, body);
    mock.requests.push(request);
    const fault = nextFaults.shift() ?? (await mock.fault?.(request));
    if (fault === 'silence') return;
    if (fault === 'reset') return void response.destroy();
    const answer =
      typeof fault === 'object'
        ? { ...(fault.code !== undefined && error(fault.status, fault.code)), ...fault }
        : (authenticate(incoming, mock, region, now()) ?? serve(mock, request, body));
    if (fault === 'lost_answer') return void response.destroy();
    const bytes = Buffer.from(answer.body ?? '');
    const date = new Date(now()).toUTCString();
    request.answerBytes = bytes.length;
    response.writeHead(answer.status, { date, 'content-length': bytes.length, ...answer.headers });
    if (typeof fault !== 'string') response.end(bytes);
    else response.write(bytes.subarray(0, bytes.length / 2), () => fault === 'cut_body' && response.destroy());
  });
  return mock;
}

/** A `fault` for the habit of Backblaze B2, as its users report it. */
export function refuseConditionalWrites({ headers }: S3MockRequest): S3MockFault | undefined {
  return headers['if-none-match'] === undefined ? undefined : { status: 501, code: 'NotImplemented' };
}

function parseRequest({ method, url = '', headers }: IncomingMessage, body: Buffer): S3MockRequest {
  const [path = '', query] = url.split('?');
  const segments = path.split('/').slice(1).map(decodeURIComponent);
  const bucket = /^(.+)\.localhost:/.exec(headers.host ?? '')?.[1] ?? segments.shift() ?? '';
  const key = segments.join('/');
  const action = method === 'PUT' ? 'put' : method === 'DELETE' ? 'delete' : key === '' ? 'list' : 'get';
  return { action, bucket, key, query: new URLSearchParams(query), headers, bytes: body.length, answerBytes: 0 };
}

function authenticate(request: IncomingMessage, { key }: S3Mock, region: string, nowMs: number): Answer | undefined {
  const { headers } = request;
  const form =
    /^AWS4-HMAC-SHA256 Credential=([^/]+)\/\d{8}\/([^/]+)\/s3\/aws4_request, ?SignedHeaders=(.+), ?Signature=(.+)$/;
  const [, keyId, signedRegion, names = '', signature] = form.exec(headers.authorization ?? '') ?? [];
  const signedHeaders = names.split(';');
  const time = String(headers['x-amz-date']).replace(/(....)(..)(..)T(..)(..)/, '$1-$2-$3T$4:$5:');
  const token = headers['x-amz-security-token'];
  const echo = { AWSAccessKeyId: keyId, SignatureProvided: signature, 'Token-0': token };
  const mustBeSigned = Object.keys(headers).filter((name) => /^(host$|content-md5$|x-amz-)/.test(name));
  if (!mustBeSigned.every((name) => signedHeaders.includes(name))) return error(403, 'AccessDenied');
  if (signedRegion !== region) return error(400, 'AuthorizationHeaderMalformed', { Region: region });
  if (keyId !== key.keyId) return error(403, 'InvalidAccessKeyId', echo);
  if (token !== key.sessionToken) return error(400, 'InvalidToken', echo);
  if (!(Math.abs(Date.parse(time) - nowMs) <= 15 * 60_000)) return error(403, 'RequestTimeTooSkewed');
  const expected = signatureV4(request, { signedHeaders, region, secret: key.secret });
  return signature === expected ? undefined : error(403, 'SignatureDoesNotMatch', echo);
}

/** Signature Version 4, as S3 computes it from a request that has arrived. */
export function signatureV4(
  { method, url = '', headers }: Pick<IncomingMessage, 'method' | 'url' | 'headers'>,
  { signedHeaders, region, secret }: { signedHeaders: readonly string[]; region: string; secret: string },
): string {
  const [path = '', query] = url.split('?');
  const parameters = new URLSearchParams(query);
  parameters.sort();
  const canonicalRequest = [
    method,
    path.split('/').map(decodeURIComponent).map(uriEncode).join('/'),
    [...parameters].map((pair) => pair.map(uriEncode).join('=')).join('&'),
    ...signedHeaders.map((name) => `${name}:${headers[name]}`),
    '',
    signedHeaders.join(';'),
    headers['x-amz-content-sha256'],
  ].join('\n');
  const time = String(headers['x-amz-date']);
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request'];
  const text = ['AWS4-HMAC-SHA256', time, scope.join('/'), digest('sha256', canonicalRequest)].join('\n');
  let chained = Buffer.from(`AWS4${secret}`);
  for (const part of [...scope, text]) chained = createHmac('sha256', chained).update(part).digest();
  return chained.toString('hex');
}

function serve(mock: S3Mock, request: S3MockRequest, body: Buffer): Answer {
  const { action, key, headers } = request;
  if (request.bucket !== mock.bucket) return error(404, 'NoSuchBucket');
  if (!mock.rights.has(action)) return error(403, 'AccessDenied', { Message: `${mock.key.keyId} may not.` });
  switch (action) {
    case 'list':
      return list(mock, request.query);
    case 'get':
      return get(mock, request);
    case 'delete':
      mock.objects.delete(key);
      return { status: 204 };
    case 'put':
      if (headers['content-length'] === undefined) return error(411, 'MissingContentLength');
      if (headers['x-amz-content-sha256'] !== digest('sha256', body)) return error(400, 'XAmzContentSHA256Mismatch');
      if (headers['content-md5'] !== digest('md5', body, 'base64')) return error(400, 'InvalidDigest');
      if (headers['if-none-match'] === '*' && !mock.ignores.has('if-none-match') && mock.objects.has(key))
        return error(412, 'PreconditionFailed');
      mock.objects.set(key, body);
      return { status: 200, headers: { etag: etagOf(body) } };
  }
}

function get({ objects, rights, ignores }: S3Mock, request: S3MockRequest): Answer {
  const bytes = objects.get(request.key);
  if (bytes === undefined) return rights.has('list') ? error(404, 'NoSuchKey') : error(403, 'AccessDenied');
  const headers = { etag: etagOf(bytes), 'content-type': 'application/octet-stream' };
  const [first, last] =
    /^bytes=(\d+)-(\d+)$/
      .exec(request.headers.range ?? '')
      ?.slice(1)
      .map(Number) ?? [];
  if (first === undefined || last! < first || ignores.has('range')) return { status: 200, headers, body: bytes };
  if (first >= bytes.length) return error(416, 'InvalidRange');
  const body = bytes.subarray(first, last! + 1);
  const range = `bytes ${first}-${first + body.length - 1}/${bytes.length}`;
  return { status: 206, headers: { ...headers, 'content-range': range }, body };
}

function list({ objects, pageKeysMax, ignores }: S3Mock, query: URLSearchParams): Answer {
  if (query.get('list-type') !== '2') return error(400, 'InvalidArgument');
  // A token has signs that need an encoding in a URL and in XML.
  const [token, tokenStart] = [query.get('continuation-token'), '1+/&='];
  if (token?.startsWith(tokenStart) === false) return error(400, 'InvalidArgument');
  const after = token === null ? (query.get('start-after') ?? '') : atob(token.slice(tokenStart.length));
  const [prefix, bound] = [query.get('prefix') ?? '', token === null ? after : decodeURIComponent(after)];
  const keys = [...objects.keys()].filter((key) => key.startsWith(prefix) && key > bound).sort();
  const page = keys.slice(0, Math.min(pageKeysMax, Number(query.get('max-keys') ?? 1_000)));
  const isEncoded = query.get('encoding-type') === 'url' && !ignores.has('encoding-type');
  const encode = (key: string) => (isEncoded ? uriEncode(key).replaceAll('%2F', '/').replaceAll('%20', '+') : key);
  const isTruncated = page.length < keys.length;
  const head = elements({
    Prefix: encode(prefix),
    NextContinuationToken: isTruncated ? tokenStart + btoa(encodeURIComponent(page.at(-1)!)) : undefined,
    KeyCount: page.length,
    EncodingType: isEncoded ? 'url' : undefined,
    IsTruncated: isTruncated,
  });
  const entry = (key: string) =>
    `<Contents>${elements({ Key: encode(key), Size: objects.get(key)!.length })}</Contents>`;
  const namespace = 'http://s3.amazonaws.com/doc/2006-03-01/';
  return xml(200, `<ListBucketResult xmlns="${namespace}">${head}${page.map(entry).join('')}</ListBucketResult>`);
}

function error(status: number, code: string, more: Readonly<Record<string, unknown>> = {}): Answer {
  return xml(status, `<Error>${elements({ Code: code, ...more })}</Error>`);
}

function xml(status: number, text: string): Answer {
  const body = `<?xml version="1.0" encoding="UTF-8"?>\n${text}`;
  return { status, headers: { 'content-type': 'application/xml' }, body };
}

function elements(fields: Readonly<Record<string, unknown>>): string {
  const escapes: Record<string, string> = { '&': '&amp;', '<': '&lt;', '>': '&#x3E;', "'": '&#39;', '"': '&quot;' };
  return Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `<${name}>${String(value).replace(/[&<>'"]/g, (sign) => escapes[sign]!)}</${name}>`)
    .join('');
}

function uriEncode(text: string): string {
  const escaped = (byte: number) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  return text.replace(/[^\w.~-]+/g, (run) => [...Buffer.from(run)].map(escaped).join(''));
}

function digest(algorithm: string, data: string | Uint8Array, encoding: 'hex' | 'base64' = 'hex'): string {
  return createHash(algorithm).update(data).digest(encoding);
}

const etags = new WeakMap<Uint8Array, string>();

/** Is computed once, because tests read many small ranges of large objects. */
function etagOf(bytes: Uint8Array): string {
  if (!etags.has(bytes)) etags.set(bytes, `"${digest('md5', bytes)}"`);
  return etags.get(bytes)!;
}
