/** Signs the requests of the S3 object store, and repeats those whose failure may pass, with growing pauses on the given clock. */

import { createHash, subtle } from 'node:crypto';
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { AwsV4Signer } from 'aws4fetch';
import { sharedDnsLookup } from '../../core/runtime/dns-lookups.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { parseRetryAfterMs } from '../../core/runtime/retry-after.ts';
import { sleepUnlessAborted } from '../../core/runtime/sleep.ts';
import type { TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import { type S3Address, s3RequestUrl } from './s3-address.ts';
import type { S3Credentials, S3CredentialsSource } from './s3-credentials.ts';
import { exchangeWithS3, type S3Answer, type S3ExchangeOutcome } from './s3-exchange.ts';
import { explainS3Failure, type S3Action } from './s3-failures.ts';
import { type S3Proxy, tunnelThroughProxy } from './s3-proxy.ts';
import { s3ErrorField } from './s3-xml.ts';

interface S3ClientOptions {
  readonly address: S3Address;
  readonly credentials: S3CredentialsSource;
  readonly proxy: S3Proxy | undefined;
  readonly tlsOptions: TlsConnectOptionsSource;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly retryMs: number;
  readonly silenceMs: number;
}

interface S3Request {
  readonly action: S3Action;
  /** A list has none. */
  readonly name?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal: AbortSignal | undefined;
}

const methods = { create: 'PUT', read: 'GET', list: 'GET', delete: 'DELETE' } as const;
const firstPauseMs = 100;
const pauseMsMax = 5_000;
/** The retry budget of an endpoint that has never answered as S3. */
const unknownEndpointRetryMs = 1_000;

export class S3Client {
  readonly #options: S3ClientOptions;
  /** Its idle connections do not keep the process alive. */
  readonly #agent: HttpAgent;
  #isKnown = false;

  constructor(options: S3ClientOptions) {
    const [store, proxy] = [new URL(options.address.bucketUrl), options.proxy?.url];
    const Agent = store.protocol === 'https:' ? HttpsAgent : HttpAgent;
    this.#options = options;
    this.#agent = new Agent({ keepAlive: true, scheduling: 'lifo', lookup: sharedDnsLookup });
    if (proxy !== undefined) tunnelThroughProxy(this.#agent, { ...options, proxy, store });
  }

  /**
   * @param read gives the result of an answer that it expects, and undefined for any other one
   * @throws ObjectStoreError, or the reason of the signal
   */
  async request<Result>(request: S3Request, read: (answer: S3Answer) => Result | undefined): Promise<Result> {
    const { address, clock, proxy, random, retryMs } = this.#options;
    const { action, name, signal = new AbortController().signal } = request;
    const begunMs = clock.monotonic();
    for (let failures = 0; ;) {
      signal.throwIfAborted();
      const credentials = await this.#options.credentials();
      const outcome = await this.#send(request, credentials);
      signal.throwIfAborted();
      if (outcome.kind === 'broken' && outcome.isStale) continue;
      const answer = outcome.kind === 'answered' ? outcome : undefined;
      const result = answer && read(answer);
      this.#isKnown ||= answer !== undefined && (result ?? s3ErrorField(answer, 'Code')) !== undefined;
      if (result !== undefined) return result;

      const [isKnown, nowMs] = [this.#isKnown, clock.now()];
      const error = explainS3Failure(outcome, { action, name, address, credentials, proxy, isKnown, nowMs });
      const backoffMs = Math.min(pauseMsMax, firstPauseMs * 2 ** failures++) * (0.5 + random.next() / 2);
      const pauseMs = Math.max(backoffMs, answer === undefined ? 0 : parseRetryAfterMs(answer.headers, nowMs));
      const budgetMs = isKnown ? retryMs : Math.min(retryMs, unknownEndpointRetryMs);
      if (error.kind !== 'unavailable' || clock.monotonic() + pauseMs - begunMs > budgetMs) throw error;
      await sleepUnlessAborted(clock, pauseMs, signal);
    }
  }

  async #send(request: S3Request, { keyId, secret, sessionToken }: S3Credentials): Promise<S3ExchangeOutcome> {
    const { address, clock, silenceMs, tlsOptions } = this.#options;
    const { action, signal } = request;
    const body = (request.body ?? new Uint8Array()) as Uint8Array<ArrayBuffer>;
    const url = s3RequestUrl(address, request.name, request.query);
    const method = methods[action];
    const { headers } = await new AwsV4Signer({
      method,
      url: url.href,
      headers: {
        ...request.headers,
        'x-amz-content-sha256': Buffer.from(await subtle.digest('SHA-256', body)).toString('hex'),
        // Some stores do not compare the SHA-256 with the body, but all compare the MD5.
        ...(action === 'create' && {
          'content-md5': createHash('md5').update(body).digest('base64'),
          'content-length': String(body.length),
        }),
      },
      service: 's3',
      region: address.region,
      datetime: new Date(clock.now()).toISOString().replace(/[:-]|\.\d+/g, ''),
      accessKeyId: keyId,
      secretAccessKey: secret,
      ...(sessionToken !== undefined && { sessionToken }),
    }).sign();
    const connection = { agent: this.#agent, ...tlsOptions(), signal };
    return exchangeWithS3(url, { ...connection, method, headers: Object.fromEntries(headers), body, clock, silenceMs });
  }
}
