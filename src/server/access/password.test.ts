import { createHash, pbkdf2Sync, scryptSync } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { hashPassword, passwordHashFromFields, passwordHashToFields, verifyPassword } from './password.ts';

const cheap = 10;

// CouchDB before 3.4 used SHA-1, and its documents do not name the function.
const couchdb33 = {
  password_scheme: 'pbkdf2',
  iterations: 10,
  derived_key: '6cca23b9fd7bb4ee1d5d4c2ba1b4d6d1d8b0a5a0',
  salt: 'b6e2b0a2e3a4f9d5c1e7f80912345678',
};

const scryptMembers = {
  password_scheme: 'scrypt',
  salt: 'salt',
  derived_key: 'ab'.repeat(32),
  scrypt_cost: 16,
  scrypt_block_size: 1,
  scrypt_parallelization: 1,
};

describe('hashing', () => {
  test('a hash accepts its password and nothing else', async () => {
    const hash = await hashPassword('señor 🔑', cheap);
    expect(await verifyPassword('señor 🔑', hash)).toBe(true);
    for (const wrong of ['', 'senor 🔑', 'señor 🔑 ', 'señor']) expect(await verifyPassword(wrong, hash)).toBe(false);
  });

  test('equal passwords get different hashes', async () => {
    const [one, other] = await Promise.all([hashPassword('same', cheap), hashPassword('same', cheap)]);
    expect(one.derivedKey.equals(other.derivedKey)).toBe(false);
  });

  test('a document remembers how its hash was made', async () => {
    const hash = await hashPassword('secret', cheap);
    const members = passwordHashToFields(hash);
    expect(members).toMatchObject({ password_scheme: 'pbkdf2', pbkdf2_prf: 'sha256', iterations: 10 });
    expect(JSON.stringify(members)).not.toContain('secret');
    expect(await verifyPassword('secret', passwordHashFromFields(JSON.parse(JSON.stringify(members)))!)).toBe(true);
  });

  test('the default is as slow as OWASP asks', async () => {
    expect(passwordHashToFields(await hashPassword('x'))).toMatchObject({ iterations: 600_000 });
  });

  test('a new hash is one that CouchDB checks', async () => {
    const members = passwordHashToFields(await hashPassword('relax', cheap));
    // couch_passwords.erl derives as many bytes as the function gives, and compares lowercase hex.
    const derived = pbkdf2Sync('relax', String(members.salt), cheap, 32, 'sha256').toString('hex');
    expect(members).toMatchObject({ password_scheme: 'pbkdf2', derived_key: derived });
  });

  test('a scrypt hash is checked', async () => {
    const derived = scryptSync('relax', 'salt', 32, { cost: 16, blockSize: 1, parallelization: 1 });
    const hash = passwordHashFromFields({ ...scryptMembers, derived_key: derived.toString('hex') })!;
    expect(await verifyPassword('relax', hash)).toBe(true);
    expect(await verifyPassword('stress', hash)).toBe(false);
  });
});

describe('documents from CouchDB', () => {
  test('pbkdf2 with SHA-1 is checked as CouchDB made it', async () => {
    const derived = pbkdf2Sync('relax', couchdb33.salt, 10, 20, 'sha1').toString('hex');
    const hash = passwordHashFromFields({ ...couchdb33, derived_key: derived })!;
    expect(await verifyPassword('relax', hash)).toBe(true);
    expect(await verifyPassword('stress', hash)).toBe(false);
  });

  test('pbkdf2 with a named function is checked with that one', async () => {
    const derived = pbkdf2Sync('relax', couchdb33.salt, 1000, 32, 'sha256').toString('hex');
    const hash = passwordHashFromFields({
      ...couchdb33,
      iterations: 1000,
      pbkdf2_prf: 'sha256',
      derived_key: derived,
    })!;
    expect(await verifyPassword('relax', hash)).toBe(true);
  });

  test.each([['simple'], [undefined]])('one round of SHA-1 is checked under the scheme %j', async (scheme) => {
    const sha = createHash('sha1').update(`relax${couchdb33.salt}`).digest('hex');
    const hash = passwordHashFromFields({ password_scheme: scheme, password_sha: sha, salt: couchdb33.salt })!;
    expect(await verifyPassword('relax', hash)).toBe(true);
    expect(await verifyPassword('stress', hash)).toBe(false);
  });

  test('a simple hash that CouchDB has put pbkdf2 over is checked', async () => {
    const sha = createHash('sha1').update(`relax${couchdb33.salt}`).digest('hex');
    const derived = pbkdf2Sync(sha, couchdb33.salt, 10, 32, 'sha256').toString('hex');
    const members = { ...couchdb33, password_scheme: 'simple+pbkdf2', pbkdf2_prf: 'sha256' };
    const hash = passwordHashFromFields({ ...members, derived_key: derived })!;
    expect(await verifyPassword('relax', hash)).toBe(true);
    expect(await verifyPassword('stress', hash)).toBe(false);
  });

  test.each([
    ['an unknown scheme', { password_scheme: 'bcrypt' }],
    ['the scheme simple and no hash of it', { password_scheme: 'simple' }],
    ['no salt', { salt: undefined }],
    ['an empty key, which would match anything', { derived_key: '' }],
    ['a key that is not hex', { derived_key: 'zz'.repeat(20) }],
    ['more iterations than a node would survive', { iterations: 1e12 }],
    ['no iterations', { iterations: 0 }],
    ['an unknown function', { pbkdf2_prf: '__proto__' }],
  ])('a hash with %s is none', (_, change) => {
    expect(passwordHashFromFields({ ...couchdb33, ...change })).toBeUndefined();
  });

  test.each([
    ['more memory than a node would survive', { scrypt_cost: 2 ** 30 }],
    ['a cost that is no power of two', { scrypt_cost: 1000 }],
    ['a huge block', { scrypt_block_size: 1e6 }],
    ['a fraction', { scrypt_parallelization: 1.5 }],
    ['nothing said of its cost', { scrypt_cost: undefined }],
  ])('a scrypt hash with %s is none', (_, change) => {
    expect(passwordHashFromFields(scryptMembers)).toBeDefined();
    expect(passwordHashFromFields({ ...scryptMembers, ...change })).toBeUndefined();
  });
});
