/**
 * Turns a failed request to S3 into a sentence that names the flag or the variable to change. The errors of S3 repeat the key id, the
 * signature and the session token. So a sentence takes only the code, a region and a host name from an answer, and checks their form.
 */

import { explainTlsError } from '../../core/runtime/tls-errors.ts';
import { ArchivedObjectError, ObjectStoreError, objectBytesMax } from './object-store.ts';
import type { S3Address } from './s3-address.ts';
import type { S3Credentials } from './s3-credentials.ts';
import type { S3Answer, S3ExchangeOutcome } from './s3-exchange.ts';
import { ProxyTunnelError, type S3Proxy } from './s3-proxy.ts';
import { s3ErrorField } from './s3-xml.ts';

export type S3Action = 'create' | 'read' | 'list' | 'delete';

interface FailedRequest {
  readonly action: S3Action;
  readonly name: string | undefined;
  readonly address: S3Address;
  readonly credentials: S3Credentials;
  readonly proxy: S3Proxy | undefined;
  /** The endpoint has answered as S3 before. */
  readonly isKnown: boolean;
  readonly nowMs: number;
}

type Explanation = readonly [kind: ObjectStoreError['kind'], cause: string];

const passingStatuses: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504]);
/** The request has met another write of its object, or was damaged on its way. */
const passingCodes: ReadonlySet<string> = new Set([
  ...['ConditionalRequestConflict', 'OperationAborted'],
  ...['RequestTimeout', 'IncompleteBody', 'BadDigest', 'XAmzContentSHA256Mismatch'],
]);
/** For a read, these concern one object. */
const archiveCodes: ReadonlySet<string> = new Set([
  ...['InvalidObjectState', 'KMS.DisabledException', 'KMS.KMSInvalidStateException', 'KMS.NotFoundException'],
]);
/** S3 refuses a signature whose time differs more from its own. */
const clockSkewMsMax = 15 * 60_000;

const rights: Readonly<Record<S3Action, string>> = {
  create: 's3:PutObject',
  read: 's3:GetObject. Without s3:ListBucket, a missing object gets this answer too',
  list: 's3:ListBucket',
  delete: 's3:DeleteObject',
};

export function explainS3Failure(outcome: S3ExchangeOutcome, request: FailedRequest): ObjectStoreError {
  const { action, name, address } = request;
  const [kind, cause] = explain(outcome, request);
  const subject = name === undefined ? address.location : `${address.location}/${name}`;
  const message = `Cannot ${action} ${subject}: ${cause}.`;
  const code = action === 'read' && outcome.kind === 'answered' ? s3ErrorField(outcome, 'Code') : undefined;
  return archiveCodes.has(code ?? '') ? new ArchivedObjectError(message) : new ObjectStoreError(kind, message);
}

function explain(outcome: S3ExchangeOutcome, request: FailedRequest): Explanation {
  const store = describeEndpoint(request.address);
  switch (outcome.kind) {
    case 'silent':
      return ['unavailable', `${store} was silent for ${outcome.silenceMs / 1_000} s${describeRoute(request)}`];
    case 'too_large':
      if (request.action !== 'read') return explainForeignAnswer('too many bytes', request);
      return ['damaged', `it has more than ${objectBytesMax} bytes, so Tercet has not written it`];
    case 'broken': {
      const { error } = outcome;
      if (error instanceof ProxyTunnelError) {
        const isPassing = error.status === undefined || passingStatuses.has(error.status);
        return [isPassing ? 'unavailable' : 'refused', `the proxy of ${request.proxy!.variable} ${error.message}`];
      }
      const [kind, cause] = explainBrokenConnection(error, request);
      return [kind, cause + describeRoute(request)];
    }
    case 'answered':
      return explainAnswer(outcome, request);
  }
}

function describeRoute({ proxy }: FailedRequest): string {
  if (proxy === undefined) return '';
  if (proxy.url === undefined) return `. ${proxy.variable} is used only with NODE_USE_ENV_PROXY=1`;
  return `. The connection goes through the proxy of ${proxy.variable}`;
}

function explainBrokenConnection(error: NodeJS.ErrnoException, { address }: FailedRequest): Explanation {
  const store = describeEndpoint(address);
  // OpenSSL reports an answer in plain HTTP as EPROTO when a write is waiting.
  if (error.code === 'EPROTO')
    return ['refused', `${store} failed the TLS handshake. If it speaks only HTTP, begin its URL with http://`];
  const tlsAdvice = explainTlsError(error);
  if (tlsAdvice !== undefined) return ['refused', `${store} has no secure connection, because ${tlsAdvice}`];
  if (error.code === 'ECONNREFUSED') return ['unavailable', `nothing listens at ${store}`];
  if (error.code !== 'ENOTFOUND' && error.code !== 'EAI_AGAIN')
    return ['unavailable', `the connection to ${store} failed (${error.code ?? error.name})`];
  const flags = address.addressing === 'path' ? '--s3-endpoint' : '--s3-endpoint, with --s3-addressing virtual';
  return ['unavailable', `the host name ${new URL(address.bucketUrl).hostname} (${flags}) was not found`];
}

function explainAnswer(answer: S3Answer, request: FailedRequest): Explanation {
  const { status } = answer;
  const store = describeEndpoint(request.address);
  const code = ifFormed(s3ErrorField(answer, 'Code'), /^[A-Z][a-zA-Z][\w.]{0,62}$/);
  const answered = code === undefined ? `HTTP ${status}` : `${status} ${code}`;
  if (passingStatuses.has(status) || passingCodes.has(code ?? '')) {
    const wait = ifFormed(answer.headers['retry-after'], /^\d{1,9}$/);
    return ['unavailable', `${store} answered ${answered}${wait === undefined ? '' : `, and asks to wait ${wait} s`}`];
  }
  if (code === undefined && !isRedirect(answer)) return explainForeignAnswer(answered, request);
  const cause = explainWrongPlace(answer, code, request.address) ?? explainRefusal(answer, code, request);
  return ['refused', cause === undefined ? `${store} answered ${answered}` : `${cause} (${answered})`];
}

/** A proxy may answer with a page of its own while the store behind it restarts. */
function explainForeignAnswer(answered: string, { address, isKnown }: FailedRequest): Explanation {
  const cause = `${describeEndpoint(address)} answered ${answered}, but not as an S3 store does`;
  return isKnown ? ['unavailable', cause] : ['refused', `${cause}. Check its host, port and scheme`];
}

function explainWrongPlace(answer: S3Answer, code: string | undefined, address: S3Address): string | undefined {
  const { bucket, region } = address;
  const { location, 'x-amz-bucket-region': regionHeader } = answer.headers;
  const named = ifFormed(s3ErrorField(answer, 'Region') ?? regionHeader, /^[a-z][a-z\d-]{1,30}$/);
  const isWrongRegion = code === 'AuthorizationHeaderMalformed' || code === 'InvalidRegion';
  const otherRegion = named === region ? undefined : named;
  if (isWrongRegion && otherRegion !== undefined)
    return `the store expects the region ${otherRegion}, not ${region}. Write --s3-region ${otherRegion}`;
  if (isWrongRegion) return `the store does not accept the region ${region} (--s3-region), or the form of the key id`;
  if (!isRedirect(answer) && code !== 'IllegalLocationConstraintException') return undefined;
  const target = location !== undefined && URL.canParse(location) ? new URL(location).origin : undefined;
  const host = ifFormed(s3ErrorField(answer, 'Endpoint') ?? target, /^(https?:\/\/)?[a-z\d.:-]{1,260}$/);
  const place = host?.replace(new RegExp(`(?<=^|//)${bucket}\\.`), '') ?? 'another address';
  const regionAdvice = otherRegion === undefined ? '' : `, and write --s3-region ${otherRegion}`;
  return `the store points to ${place}, and Tercet follows no redirect. Correct --s3-endpoint${regionAdvice}`;
}

function explainRefusal(answer: S3Answer, code: string | undefined, request: FailedRequest): string | undefined {
  const { action, address, credentials, nowMs } = request;
  const { placeOf } = credentials;
  const store = describeEndpoint(address);
  const skewMs = Math.abs(Date.parse(answer.headers.date ?? '') - nowMs);
  // Some stores have no code of their own for a wrong clock.
  if (code === 'RequestTimeTooSkewed' || (answer.status === 403 && skewMs > clockSkewMsMax)) {
    const by = skewMs > 60_000 ? ` by ${Math.round(skewMs / 60_000)} minutes` : '';
    return `the clocks of this machine and of the store differ${by}. Set the wrong one`;
  }
  const denial = code === 'AccessDenied' ? s3DenialFromMessage(s3ErrorField(answer, 'Message') ?? '') : undefined;
  if (code?.startsWith('KMS.')) return 'the store cannot use the KMS key. Check that the key exists and is enabled';
  switch (denial ?? code) {
    case 'NoSuchBucket':
      return `the bucket "${address.bucket}" does not exist at ${store}. Create it, or correct its name`;
    case 'InvalidBucketName':
      return `the store allows no bucket with the name "${address.bucket}"`;
    case 'NoSuchKey':
      return `${store} takes the bucket for an object. Write the endpoint without the bucket's name`;
    case 'InvalidAccessKeyId':
      return `${store} does not know the key id. Check ${placeOf('keyId')}${credentials.sessionToken === undefined ? '' : ' and the session token'}`;
    case 'SignatureDoesNotMatch':
      return `the secret does not belong to the key id, or a proxy has changed the request. Check ${placeOf('secret')}`;
    case 'ExpiredToken':
    case 'InvalidToken':
    case 'TokenRefreshRequired':
      return `the session token is wrong or has expired. Check ${placeOf('sessionToken')}`;
    case 'AccessDenied':
      return `the key (${placeOf('keyId')}) has no right to do that in the bucket "${address.bucket}". It needs ${rights[action]}`;
    case 'KmsAccessDenied':
      return `the key (${placeOf('keyId')}) has no right to use the KMS key of the bucket "${address.bucket}". It needs ${action === 'create' ? 'kms:GenerateDataKey' : 'kms:Decrypt'}`;
    case 'InvalidObjectState':
      return 'the object is in an archive, from which the store has to restore it first';
    default:
      return answer.status === 401 || answer.status === 403
        ? `${store} refuses the request. Check ${placeOf('keyId')}, its secret and its rights`
        : undefined;
  }
}

/** Amazon sends `AccessDenied` for the rights of KMS too, and Garage for a wrong key. Only their words tell these apart. */
function s3DenialFromMessage(text: string): string | undefined {
  if (/perform: kms:|customer master key/.test(text)) return 'KmsAccessDenied';
  if (text.startsWith('Forbidden: No such key')) return 'InvalidAccessKeyId';
  return text.startsWith('Forbidden: Invalid signature') ? 'SignatureDoesNotMatch' : undefined;
}

const describeEndpoint = ({ endpoint }: S3Address) => `${endpoint} (--s3-endpoint)`;

const isRedirect = ({ status }: S3Answer) => status >= 300 && status < 400;

const ifFormed = (text: unknown, form: RegExp) => (typeof text === 'string' && form.test(text) ? text : undefined);
