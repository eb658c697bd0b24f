/**
 * Hashes and verifies passwords in CouchDB's formats, for logins, user documents and server admins.
 *
 *   { password_scheme: 'pbkdf2', pbkdf2_prf: 'sha256', salt: '…', derived_key: '…', iterations: 600000 }
 *
 * New hashes have the form that CouchDB makes by default, so a copied user document lets its user sign in to both
 * products. The parameters stand in the document, so a later default can be slower without locking anybody out. Every
 * scheme of CouchDB is checked, `simple` (one round of SHA-1) included, and so is `scrypt`, which older documents of
 * Tercet may have.
 */

import { createHash, pbkdf2, type pbkdf2Sync, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import { pbkdf2IterationsMax } from '../../core/config/config.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { assert } from '../../core/errors/errors.ts';

interface Derived {
  readonly salt: string;
  readonly derivedKey: Buffer;
}

export type PasswordHash =
  | (Derived & {
      readonly kind: 'scrypt';
      /** N: iterations, a power of two; memory is 128 × cost × blockSize bytes. */
      readonly cost: number;
      readonly blockSize: number;
      readonly parallelization: number;
    })
  /** `simple+pbkdf2`: CouchDB put a slow function over a `simple` hash, because it did not know the password. */
  | (Derived & { readonly kind: 'pbkdf2' | 'simple+pbkdf2'; readonly iterations: number; readonly digest: string })
  | (Derived & { readonly kind: 'simple' });

/** OWASP's recommendation for PBKDF2 with SHA-256. It takes about a quarter of a second. */
export const pbkdf2IterationsDefault = 600_000;

export const passwordBytesMax = 4_096;

const derivedKeyBytes = 32;
const memoryBytesMax = 64 * 1024 * 1024;
const parallelizationMax = 16;
const digestOfPrf: Readonly<Record<string, string>> = {
  sha: 'sha1',
  sha224: 'sha224',
  sha256: 'sha256',
  sha384: 'sha384',
  sha512: 'sha512',
};

const scryptAsync = promisify<string, string, number, object, Buffer>(scrypt);
// A test that holds time replaces `pbkdf2`, because it cannot see work in Node's pool of threads.
const pbkdf2Async = (...given: Parameters<typeof pbkdf2Sync>) => promisify(pbkdf2)(...given);

export async function hashPassword(password: string, iterations = pbkdf2IterationsDefault): Promise<PasswordHash> {
  const salt = randomBytes(16).toString('hex');
  const derivedKey = await pbkdf2Async(password, salt, iterations, derivedKeyBytes, 'sha256');
  return { kind: 'pbkdf2', salt, derivedKey, iterations, digest: 'sha256' };
}

/** Takes as long for a wrong password as for the right one. */
export async function verifyPassword(password: string, hash: PasswordHash): Promise<boolean> {
  return timingSafeEqual(await derive(password, hash), hash.derivedKey);
}

function derive(password: string, hash: PasswordHash): Promise<Buffer> | Buffer {
  const { salt } = hash;
  const length = hash.derivedKey.length;
  switch (hash.kind) {
    case 'simple':
      return simpleHash(password, salt);
    case 'simple+pbkdf2':
      return pbkdf2Async(simpleHash(password, salt).toString('hex'), salt, hash.iterations, length, hash.digest);
    case 'pbkdf2':
      return pbkdf2Async(password, salt, hash.iterations, length, hash.digest);
    case 'scrypt': {
      const { cost, blockSize, parallelization } = hash;
      // Node needs a little more than 128 × cost × blockSize. `passwordHashFromFields` bounds these parameters.
      const maxmem = 2 * memoryBytesMax;
      return scryptAsync(password, salt, length, { cost, blockSize, parallelization, maxmem });
    }
  }
}

function simpleHash(password: string, salt: string): Buffer {
  return createHash('sha1').update(password).update(salt).digest();
}

/** Whether a check is so quick that its time would tell whose hash it was. */
export function isFastPasswordHash(hash: PasswordHash): boolean {
  return hash.kind === 'simple' || (hash.kind !== 'scrypt' && hash.iterations < pbkdf2IterationsDefault / 2);
}

/** The fields of a user document that hold a password, in any scheme: only admins and other nodes see them. */
export const passwordHashFields: readonly string[] = [
  'password_scheme',
  'salt',
  'derived_key',
  'iterations',
  'pbkdf2_prf',
  'password_sha',
  'scrypt_cost',
  'scrypt_block_size',
  'scrypt_parallelization',
];

/** The fields of a new hash, as CouchDB writes them. */
export function passwordHashToFields({ salt, derivedKey, ...hash }: PasswordHash): JsonObject {
  assert(hash.kind === 'pbkdf2', 'new hashes are made by PBKDF2');
  const prf = Object.entries(digestOfPrf).find(([, digest]) => digest === hash.digest)?.[0];
  return {
    password_scheme: 'pbkdf2',
    pbkdf2_prf: prf,
    salt,
    iterations: hash.iterations,
    derived_key: derivedKey.toString('hex'),
  };
}

/** The text in which CouchDB keeps the password of an admin: `-pbkdf2:sha256-KEY,SALT,ITERATIONS`. */
export function passwordHashToText(hash: PasswordHash): string {
  if (hash.kind === 'simple') return `-hashed-${hash.derivedKey.toString('hex')},${hash.salt}`;
  const { derived_key: key, iterations, pbkdf2_prf: prf, salt } = passwordHashToFields(hash);
  return `-pbkdf2:${prf}-${key},${salt},${iterations}`;
}

/** Undefined for a text that is not a hash in CouchDB's form; it may be a password. */
export function passwordHashFromText(text: string): PasswordHash | undefined {
  const [, sha, shaSalt] = /^-hashed-([0-9a-f]+),(.+)$/i.exec(text) ?? [];
  if (sha !== undefined) return passwordHashFromFields({ password_scheme: 'simple', password_sha: sha, salt: shaSalt });
  const [, prf, key, salt, iterations] = /^-pbkdf2(?::(\w+))?-([0-9a-f]+),([^,]+),(\d+)$/i.exec(text) ?? [];
  const fields = { password_scheme: 'pbkdf2', derived_key: key, salt, iterations: Number(iterations) };
  return key === undefined ? undefined : passwordHashFromFields({ ...fields, pbkdf2_prf: prf });
}

/** The hash of a user document; undefined when it has none, or one that is too costly or malformed. */
export function passwordHashFromFields(document: JsonObject): PasswordHash | undefined {
  const { salt } = document;
  // CouchDB treats a document that names no scheme as one with the oldest scheme.
  const scheme = String(document.password_scheme ?? 'simple');
  const derivedKey = parseKey(scheme === 'simple' ? document.password_sha : document.derived_key);
  if (typeof salt !== 'string' || derivedKey === undefined) return undefined;
  const derived = { salt, derivedKey };
  switch (scheme) {
    case 'simple':
      return derivedKey.length === 20 ? { kind: 'simple', ...derived } : undefined;
    case 'pbkdf2':
    case 'simple+pbkdf2': {
      const iterations = positiveInteger(document.iterations, pbkdf2IterationsMax);
      // CouchDB before 3.4 did not name the function and always used SHA-1.
      const prf = document.pbkdf2_prf ?? 'sha';
      const digest = typeof prf === 'string' && Object.hasOwn(digestOfPrf, prf) ? digestOfPrf[prf] : undefined;
      return iterations && digest ? { kind: scheme, ...derived, iterations, digest } : undefined;
    }
    case 'scrypt': {
      const blockSize = positiveInteger(document.scrypt_block_size, 64);
      const cost = blockSize && positiveInteger(document.scrypt_cost, memoryBytesMax / (128 * blockSize));
      const parallelization = positiveInteger(document.scrypt_parallelization, parallelizationMax);
      const isValid = blockSize && cost && parallelization && cost >= 2 && Number.isInteger(Math.log2(cost));
      return isValid ? { kind: 'scrypt', ...derived, cost, blockSize, parallelization } : undefined;
    }
    default:
      return undefined;
  }
}

function parseKey(text: unknown): Buffer | undefined {
  return typeof text === 'string' && /^([0-9a-f]{2}){16,64}$/i.test(text) ? Buffer.from(text, 'hex') : undefined;
}

function positiveInteger(value: unknown, max: number): number | undefined {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= max ? value : undefined;
}
