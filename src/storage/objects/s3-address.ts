/** Checks `s3://bucket/prefix` with the endpoint, the region and the style of address, and makes the URLs of requests. */

import { isIP } from 'node:net';
import { OptionsError } from '../../core/config/config.ts';

export interface S3Address {
  /** `s3://bucket/prefix`, without a slash at its end. */
  readonly location: string;
  readonly bucket: string;
  /** The beginning of all keys. It is empty, or ends with a slash. */
  readonly keyPrefix: string;
  /** For messages. */
  readonly endpoint: string;
  readonly region: string;
  readonly addressing: 'path' | 'virtual';
  /** Has no slash at its end. */
  readonly bucketUrl: string;
}

interface AddressSettings {
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  readonly addressing?: string | undefined;
}

/** No message repeats a URL that was refused, because people put keys into URLs. @throws OptionsError */
export function parseS3Address(location: string, settings: AddressSettings): S3Address {
  const { region = 'us-east-1', addressing = 'path' } = settings;
  const { bucket, segments } = parseLocation(location);
  const url = parseEndpoint(settings.endpoint);
  if (!/^[\w-]{1,64}$/.test(region))
    throw new OptionsError('--s3-region is no name of a region: write one such as eu-central-1.');
  if (addressing !== 'path' && addressing !== 'virtual')
    throw new OptionsError(`--s3-addressing is "path" or "virtual", not "${addressing}".`);
  const path = url.pathname.replace(/\/+$/, '');
  const endpoint = url.origin + path;
  const bucketUrl = addressing === 'path' ? `${endpoint}/${bucket}` : virtualOrigin(url, bucket) + path;
  const keyPrefix = segments.map((segment) => `${segment}/`).join('');
  const plainLocation = `s3://${[bucket, ...segments].join('/')}`;
  return { location: plainLocation, bucket, keyPrefix, endpoint, region, addressing, bucketUrl };
}

/** @param name undefined for a request to the bucket itself */
export function s3RequestUrl(address: S3Address, name?: string, query: Readonly<Record<string, string>> = {}): URL {
  const path = name === undefined ? '' : `/${(address.keyPrefix + name).split('/').map(encode).join('/')}`;
  const pairs = Object.entries(query).map(([key, value]) => `${key}=${encode(value)}`);
  return new URL(address.bucketUrl + path + (pairs.length === 0 ? '' : `?${pairs.join('&')}`));
}

/** The encoding of signatures. Stores that sign the path as it arrives then get the same signature as all others. */
function encode(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
}

function parseLocation(location: string) {
  if (/:.*@|\?/.test(location.slice('s3://'.length))) {
    throw new OptionsError(
      'An s3:// location takes no key and no parameters: write s3://BUCKET/PREFIX, and set TERCET_S3_KEY_ID and TERCET_S3_SECRET.',
    );
  }
  const [bucket = '', ...rest] = location.slice('s3://'.length).split('/');
  if (!/^[a-z\d][\w.-]{0,254}$/i.test(bucket)) {
    throw new OptionsError(
      'The name of a bucket must follow s3://, as in s3://BUCKET/PREFIX. The host and the port belong in --s3-endpoint.',
    );
  }
  const segments = rest.filter((segment) => segment !== '');
  if (segments.some((segment) => /^\.\.?$|\p{Cc}|^\s|\s$/u.test(segment))) {
    throw new OptionsError(
      `A part of the prefix after s3://${bucket}/ is "." or "..", has a control character, or begins or ends with a space.`,
    );
  }
  return { bucket, segments };
}

function parseEndpoint(endpoint: string | undefined): URL {
  const example = 'write --s3-endpoint https://HOST[:PORT]';
  if (endpoint === undefined) throw new OptionsError(`An s3:// location needs the URL of its store: ${example}.`);
  if (endpoint.includes('@'))
    throw new OptionsError('--s3-endpoint takes no user or password: set TERCET_S3_KEY_ID and TERCET_S3_SECRET.');
  if (!/^https?:\/\/[^?#]+$/i.test(endpoint) || !URL.canParse(endpoint))
    throw new OptionsError(`--s3-endpoint is no URL of a store: ${example}.`);
  return new URL(endpoint);
}

function virtualOrigin({ protocol, host, hostname }: URL, bucket: string): string {
  if (hostname.startsWith('[') || isIP(hostname) !== 0)
    throw new OptionsError('--s3-addressing virtual needs a host name in --s3-endpoint, not an IP address.');
  if (!/^[a-z\d.-]+$/.test(bucket))
    throw new OptionsError(`The bucket "${bucket}" cannot be part of a host name: write --s3-addressing path.`);
  return `${protocol}//${bucket}.${host}`;
}
