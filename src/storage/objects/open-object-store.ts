/** Opens the object store that an operator has named, for the nodes and for the commands. */

import { existsSync } from 'node:fs';
import { dirname, isAbsolute } from 'node:path';
import { OptionsError } from '../../core/config/config.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { systemRandom } from '../../core/runtime/system-random.ts';
import { readTlsConnectOptions, type TlsConnectOptionsSource } from '../../core/runtime/tls-certificates.ts';
import { createDirectoryObjectStore } from './directory-object-store.ts';
import type { ObjectStore } from './object-store.ts';
import { parseS3Address } from './s3-address.ts';
import { S3Client } from './s3-client.ts';
import { openS3Credentials } from './s3-credentials.ts';
import { createS3ObjectStore } from './s3-object-store.ts';
import { findS3Proxy } from './s3-proxy.ts';

/** As the operator gave them. {@link openObjectStore} checks them. */
export interface S3Settings {
  /** The URL of the store, without the bucket. There is no default. */
  readonly endpoint?: string | undefined;
  /** By default `us-east-1`, which stores without regions accept. */
  readonly region?: string | undefined;
  /** `path`, the default, puts the bucket into the path. `virtual` puts it in front of the endpoint's host name. */
  readonly addressing?: string | undefined;
  /** Has the key, and is read again when it changes. It wins over the next three fields. */
  readonly credentialsFile?: string | undefined;
  readonly keyId?: string | undefined;
  readonly secret?: string | undefined;
  readonly sessionToken?: string | undefined;
  /** Has certificates of authorities to trust beside the system's. */
  readonly tlsCaFile?: string | undefined;
}

export interface ObjectStoreContext {
  readonly clock: Clock;
  /** Spreads the pauses between retries. */
  readonly random?: RandomSource | undefined;
  /** The authorities of a node, which it renews. They win over `tlsCaFile`. */
  readonly tlsOptions?: TlsConnectOptionsSource | undefined;
  /**
   * A failed request is repeated until this time has passed since its first attempt, by default a minute. An endpoint that has never
   * answered as S3 gets at most a second, because it is probably wrong.
   */
  readonly retryMs?: number | undefined;
  /** An attempt fails when no byte has moved for this time, by default ten seconds. */
  readonly silenceMs?: number | undefined;
  /** Has the variables of a proxy. By default that of the process. */
  readonly environment?: NodeJS.ProcessEnv | undefined;
}

/**
 * Sends no request and creates no directory. The store needs no closing.
 *
 * @param location `s3://bucket/prefix`, or the path of a directory
 * @throws OptionsError
 */
export function openObjectStore(location: string, s3: S3Settings = {}, context: ObjectStoreContext): ObjectStore {
  const { clock, random = systemRandom, retryMs = 60_000, silenceMs = 10_000 } = context;
  if (!location.startsWith('s3://')) {
    refuseMistypedBucket(location, s3);
    return createDirectoryObjectStore(location);
  }
  const address = parseS3Address(location, s3);
  const credentials = openS3Credentials(s3);
  const tlsOptions = context.tlsOptions ?? readTlsConnectOptions(s3.tlsCaFile);
  const proxy = findS3Proxy(new URL(address.bucketUrl), context.environment ?? process.env);
  const client = new S3Client({ address, credentials, proxy, tlsOptions, clock, random, retryMs, silenceMs });
  return createS3ObjectStore(address, client);
}

/** A backup that was meant for a bucket must not end in a new directory on the machine that it should outlive. */
function refuseMistypedBucket(location: string, { endpoint }: S3Settings): void {
  const advice = 'write s3://BUCKET/PREFIX, with the URL of the store in --s3-endpoint';
  if (location === '') throw new OptionsError(`The location is empty: name a directory, or ${advice}.`);
  // One letter before the colon is a drive of Windows. The rest of a URL may have a key in it.
  const [beginning] = /^\s*([a-z][a-z\d+.-]+:[/\\]+|s3(:|\/\/))/i.exec(location) ?? [];
  if (beginning !== undefined)
    throw new OptionsError(`"${beginning}…" is neither a bucket nor a directory: ${advice}.`);
  // `DIR/` asks for a new directory, but `bucket/prefix/` does not.
  const isNewDirectory = /[/\\]$/.test(location) && (isAbsolute(location) || existsSync(dirname(location)));
  if (endpoint !== undefined && !isNewDirectory && !existsSync(location)) {
    throw new OptionsError(
      `--s3-endpoint is given, but "${location}" is no bucket: write s3://BUCKET/PREFIX. If you mean a directory, create it first.`,
    );
  }
}
