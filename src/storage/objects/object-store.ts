/**
 * The port to an object store, in which continuous backups and large attachments live. S3, a directory and memory are behind
 * it, and test/conformance/object-store-conformance.ts holds all three to this contract.
 *
 * An object never changes: it is created once, and deleted. A name is segments of letters, digits, `-`, `_` and `.`, joined by
 * `/`. No segment begins with a dot, and no name is the beginning of another one up to a `/`.
 *
 * SeaweedFS lists as a walk through directories does. That is the order of names only while no folder's name is the beginning of
 * a name beside it, as in `a/1` and `a-2`, and while `after` is no folder's name. So layouts avoid both.
 */

import assert from 'node:assert';

/** For the commands that delete, when {@link ObjectStore.hasKeptDeletedObjects}. */
export function explainKeptVersions(location: string): string {
  return `The bucket of ${location} has versioning, so it still holds the deleted objects, also their erased data. Give it a lifecycle rule that expires noncurrent versions.`;
}

/** No object is larger, so an upload is one request. */
export const objectBytesMax = 8_000_000;

export function isObjectName(name: string): boolean {
  return /^[\w-][\w.-]*(\/[\w-][\w.-]*)*$/.test(name);
}

/** A name that comes from stored data must pass {@link isObjectName} first. Another one could lead out of the store. */
export function assertValidObject(name: string, bytes?: Uint8Array): void {
  assert(isObjectName(name), `"${name}" is no name of an object`);
  assert((bytes?.length ?? 0) <= objectBytesMax, `the object ${name} is too large`);
}

export interface ObjectRequestOptions {
  /** Ends the request and its retries. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** `end` is the first byte that is left out. */
export interface ObjectByteRange {
  readonly start: number;
  readonly end: number;
}

export interface ListedObject {
  readonly name: string;
  readonly bytes: number;
}

/** Each call rejects with an {@link ObjectStoreError} when the store fails. */
export interface ObjectStore {
  /** `s3://bucket/prefix` or a path, for messages. It has no credential. */
  readonly location: string;
  /**
   * Creates the object durably. `exists`: the name has other bytes, which stay. Equal bytes count as `created`, so a retry is safe.
   * A store without conditional writes (conditional-writes.ts) never says `exists`, and replaces the bytes.
   */
  put(name: string, bytes: Uint8Array, options?: ObjectRequestOptions): Promise<'created' | 'exists'>;
  /** Undefined: there is no such object. A range that passes the end of the object gives the bytes up to there. */
  get(
    name: string,
    options?: ObjectRequestOptions & { readonly range?: ObjectByteRange },
  ): Promise<Uint8Array | undefined>;
  /**
   * The objects whose names begin with the prefix and sort after `after`, in the order of their names. A prefix that does not end with
   * a slash may cost as much as its whole folder.
   */
  list(prefix: string, options?: ObjectRequestOptions & { readonly after?: string }): AsyncIterable<ListedObject>;
  /** A missing object is no error. */
  delete(name: string, options?: ObjectRequestOptions): Promise<void>;
  /** Whether the answer to a `delete` has shown that versioning keeps the bytes. Asking the bucket would need another right. */
  hasKeptDeletedObjects?(): boolean;
}

/**
 * - `unavailable`: the store did not answer, or asked for a pause, until the retries ended. A later attempt may work. An
 *   endpoint at which nothing listens is of this kind, because nobody can tell it from a store that is down.
 * - `refused`: the credentials, the rights, the bucket or the endpoint are wrong. The operator has to act.
 * - `damaged`: an object is missing or has other bytes than were written. Readers that verify objects throw this.
 */
export type ObjectStoreErrorKind = 'unavailable' | 'refused' | 'damaged';

/** Its message is a sentence for the operator, which names the cause and has no credential. */
export class ObjectStoreError extends Error {
  readonly kind: ObjectStoreErrorKind;

  constructor(kind: ObjectStoreErrorKind, message: string) {
    super(message);
    this.name = 'ObjectStoreError';
    this.kind = kind;
  }
}

/**
 * The store has the object, and does not give its bytes: a lifecycle rule has archived it, or its KMS key is disabled. Old objects
 * end like this by the operator's own choice, so it is no damage, and says nothing about other objects.
 */
export class ArchivedObjectError extends ObjectStoreError {
  constructor(message: string) {
    super('refused', message);
  }
}
