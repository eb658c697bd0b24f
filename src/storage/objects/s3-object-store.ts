/**
 * The object store in a bucket of S3 or of a compatible store. It believes only answers that S3 would give. Another web server
 * says 200 and 404 too, which would acknowledge an upload that is nowhere, or report an object as missing.
 */

import {
  ArchivedObjectError,
  assertValidObject,
  isObjectName,
  type ObjectByteRange,
  type ObjectStore,
  ObjectStoreError,
} from './object-store.ts';
import type { S3Address } from './s3-address.ts';
import type { S3Client } from './s3-client.ts';
import type { S3Answer } from './s3-exchange.ts';
import { parseS3ListPage, s3ErrorField } from './s3-xml.ts';

/** An upload begins again when the object in its way is deleted before it can be compared. */
const putAttemptsMax = 3;

export function createS3ObjectStore({ location, keyPrefix }: S3Address, client: S3Client): ObjectStore {
  let isBucketChecked = false;
  /** How the store treats `If-None-Match`. Callers rely on a store that has once obeyed it, so a later 501 is an error. */
  let condition: 'unknown' | 'obeyed' | 'refused' = 'unknown';
  let hasKeptDeletedObjects = false;

  /**
   * Only the answer to a list shows that the endpoint and the bucket are right. Some stores create a mistyped bucket at the first
   * upload, and an endpoint that has the bucket in it would take uploads under wrong keys. A key may lack the right to list.
   */
  async function checkBucket(signal: AbortSignal | undefined): Promise<void> {
    if (isBucketChecked) return;
    const query = { 'list-type': '2', prefix: keyPrefix, 'max-keys': '1' };
    await client.request({ action: 'list', query, signal }, (answer) =>
      s3ErrorField(answer, 'Code') === 'AccessDenied' ? 'denied' : readPage(answer),
    );
    isBucketChecked = true;
  }

  const get: ObjectStore['get'] = async (name, { range, signal } = {}) => {
    assertValidObject(name);
    await checkBucket(signal);
    // HTTP has no empty range, so that one asks for a byte.
    const headers = range && { range: `bytes=${range.start}-${Math.max(range.start, range.end - 1)}` };
    const request = { action: 'read', name, headers: headers ?? {}, signal } as const;
    const found = await client.request(request, (answer) => (isMissing(answer) ? 'missing' : readBytes(answer, range)));
    return found === 'missing' ? undefined : found;
  };

  async function upload(name: string, body: Uint8Array, signal?: AbortSignal): Promise<'created' | 'exists'> {
    const isConditional = condition !== 'refused';
    const headers = { ...(isConditional && { 'if-none-match': '*' }), 'content-type': 'application/octet-stream' };
    const outcome = await client.request({ action: 'create', name, headers, body, signal }, (answer) =>
      answer.status === 501 && isConditional && condition !== 'obeyed' ? 'refused' : readUpload(answer),
    );
    if (outcome === 'exists') condition = 'obeyed';
    if (outcome !== 'refused') return outcome;
    condition = 'refused';
    return upload(name, body, signal);
  }

  return {
    location,
    get,
    hasKeptDeletedObjects: () => hasKeptDeletedObjects,
    async put(name, body, { signal } = {}) {
      assertValidObject(name, body);
      await checkBucket(signal);
      for (let attempt = 0; attempt < putAttemptsMax; attempt += 1) {
        if ((await upload(name, body, signal)) === 'created') return 'created';
        // The object may come from an earlier attempt whose answer was lost.
        const present = await get(name, { range: { start: 0, end: body.length + 1 }, signal }).catch(
          (error: unknown) => (error instanceof ArchivedObjectError ? 'archived' : Promise.reject(error)),
        );
        if (present === 'archived') return 'exists';
        if (present !== undefined) return Buffer.compare(present, body) === 0 ? 'created' : 'exists';
      }
      const cause = 'the store says that it exists, and cannot find it';
      throw new ObjectStoreError('unavailable', `Cannot create ${location}/${name}: ${cause}.`);
    },
    async *list(prefix, { after = '', signal } = {}) {
      // SeaweedFS leaves objects out when a prefix ends inside a segment and the list goes on in a folder below it.
      const folder = prefix.slice(0, prefix.lastIndexOf('/') + 1);
      const query = { 'list-type': '2', 'encoding-type': 'url', prefix: keyPrefix + folder };
      // Garage lists nothing when `start-after` and another key come before the prefix.
      let position: Record<string, string> = after <= folder ? {} : { 'start-after': keyPrefix + after };
      for (let last = ''; ;) {
        const page = await client.request({ action: 'list', query: { ...query, ...position }, signal }, (answer) => {
          const read = readPage(answer);
          // A cache that ignores the query gives the same page forever.
          return read?.nextToken !== undefined && read.nextToken === position['continuation-token'] ? undefined : read;
        });
        isBucketChecked = true;
        for (const { key, bytes } of page.objects) {
          const name = key.slice(keyPrefix.length);
          // Consoles of stores keep empty objects such as `folder/`.
          if (!key.startsWith(keyPrefix + prefix) || !isObjectName(name) || name <= after) continue;
          if (!follows(name, last)) {
            const cause = 'the store does not sort its lists. Use an ordinary bucket, not a directory bucket';
            throw new ObjectStoreError('refused', `Cannot list ${location}: ${cause}.`);
          }
          last = name;
          yield { name, bytes };
        }
        if (page.nextToken === undefined) return;
        position = { 'continuation-token': page.nextToken };
      }
    },
    async delete(name, { signal } = {}) {
      assertValidObject(name);
      await checkBucket(signal);
      const { headers } = await client.request({ action: 'delete', name, signal }, (answer) =>
        answer.status === 204 || isMissing(answer) ? answer : undefined,
      );
      hasKeptDeletedObjects ||= headers['x-amz-delete-marker'] === 'true';
    },
  };
}

/** In the order of S3, or in that of SeaweedFS, where a slash comes before all other signs. */
const follows = (name: string, last: string) => name > last || name.replaceAll('/', ' ') > last.replaceAll('/', ' ');

const isMissing = (answer: S3Answer) => answer.status === 404 && s3ErrorField(answer, 'Code') === 'NoSuchKey';

const readPage = ({ status, body }: S3Answer) => (status === 200 ? parseS3ListPage(body) : undefined);

/** The ETag of an encrypted object is not its MD5, so only its presence counts. */
function readUpload({ status, headers, body }: S3Answer): 'created' | 'exists' | undefined {
  if (status === 412) return 'exists';
  return status === 200 && headers.etag !== undefined && body.length === 0 ? 'created' : undefined;
}

function readBytes({ status, headers, body }: S3Answer, range: ObjectByteRange | undefined): Uint8Array | undefined {
  if (status === 416 && range !== undefined) return new Uint8Array();
  if (headers.etag === undefined || headers['content-type']?.startsWith('text/html')) return undefined;
  // A store or a proxy may ignore the range.
  if (status === 200) return body.subarray(range?.start, range?.end);
  if (status !== 206 || range === undefined) return undefined;
  const [, start, size] = /^bytes (\d+)-\d+\/(\d+)$/.exec(headers['content-range'] ?? '') ?? [];
  const length = Math.max(0, Math.min(range.end, Number(size)) - range.start);
  return Number(start) === range.start && body.length >= length ? body.subarray(0, length) : undefined;
}
