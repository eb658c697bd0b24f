import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { OptionsError } from '../../core/config/config.ts';
import { systemClock as clock } from '../../core/runtime/system-clock.ts';
import { s3SettingsFromFlags } from '../../tools/cli/input/s3-flags.ts';
import { openObjectStore, type S3Settings } from './open-object-store.ts';
import { openS3Credentials } from './s3-credentials.ts';

const directory = mkdtempSync(join(tmpdir(), 'tercet-open-'));
afterAll(() => rmSync(directory, { recursive: true }));
const settings = { endpoint: 'http://127.0.0.1:1', keyId: 'id', secret: 'HIDDEN' };

function save(content: string | Buffer): string {
  writeFileSync(join(directory, 'key'), content);
  return join(directory, 'key');
}

function refusalOf(location: string, s3: S3Settings): string {
  try {
    return `opened ${openObjectStore(location, s3, { clock }).location}`;
  } catch (error) {
    expect(error).toBeInstanceOf(OptionsError);
    expect(String(error)).not.toContain('HIDDEN');
    return String(error);
  }
}

test.each(['s3://b/x/y', 's3://b/x/y/', 's3://b//x//y'])('%s is one location', (location) => {
  expect(openObjectStore(location, settings, { clock }).location).toBe('s3://b/x/y');
});

test.each(['s3:/b', 's3:b', 's3//b', 'S3://b', ' s3://b', 's3:\\\\b', 'https://id:HIDDEN@host/b', 'gs://b', ''])(
  'takes "%s" for no directory',
  (location) => expect(refusalOf(location, {})).toContain('write s3://BUCKET/PREFIX'),
);

test('a directory has one location, however it is written', () => {
  for (const location of ['backups/', './backups', resolve('backups')])
    expect(refusalOf(location, {})).toBe(`opened ${resolve('backups')}`);
});

test('with an endpoint, a directory has to exist or to be written DIR/', () => {
  expect(refusalOf('backups/', settings)).toBe(`opened ${resolve('backups')}`);
  expect(refusalOf('bucket/backups/', settings)).toContain('is no bucket');
  expect(refusalOf('bucket/backups', settings)).toContain('--s3-endpoint is given, but "bucket/backups" is no bucket');
  expect(refusalOf(directory, settings)).toBe(`opened ${directory}`);
  expect(refusalOf('C:\\backups', {})).toBe(`opened ${resolve('C:\\backups')}`);
});

test.each<[string, S3Settings, string]>([
  ['s3://', {}, 'The name of a bucket must follow'],
  ['s3://host:9000/b', {}, 'belong in --s3-endpoint'],
  ['s3://id:HID/HIDDEN@b/x', {}, 'takes no key'],
  ['s3://b/x?secret=HIDDEN', {}, 'no parameters'],
  ['s3://b/../c', {}, 'A part of the prefix'],
  ['s3://b', { endpoint: undefined }, 'write --s3-endpoint'],
  ['s3://b', { endpoint: 'localhost:9000' }, '--s3-endpoint is no URL'],
  ['s3://b', { endpoint: 'http://id:HIDDEN@localhost' }, 'takes no user or password'],
  ['s3://b', { endpoint: 'http://localhost/?key=HIDDEN' }, '--s3-endpoint is no URL'],
  ['s3://b', { region: 'EU (Frankfurt)' }, '--s3-region'],
  ['s3://b', { addressing: 'dns' }, '"path" or "virtual"'],
  ['s3://b', { addressing: 'virtual' }, 'not an IP address'],
  ['s3://b', { keyId: undefined }, 'TERCET_S3_KEY_ID is missing'],
  ['s3://b', { secret: ' ' }, 'TERCET_S3_SECRET is missing'],
  ['s3://b', { keyId: 'HIDDEN\nx' }, 'TERCET_S3_KEY_ID has a space'],
  ['s3://b', { credentialsFile: join(directory, 'none') }, '(--s3-credentials-file): ENOENT'],
])('refuses %s with %j, and says why', (location, wrong, cause) => {
  expect(refusalOf(location, { ...settings, ...wrong })).toContain(cause);
});

const lines = 'TERCET_S3_KEY_ID=id\r\nTERCET_S3_SECRET=a+b/c=#d\r\n';
const profile = (name: string, id: string) =>
  `[${name}]\naws_access_key_id = ${id}\naws_secret_access_key = a+b/c=#d\n`;

test.each([
  ['Windows', `\ufeff${lines}`],
  ['UTF-16', Buffer.from(`\ufeff${lines}`, 'utf16le')],
  ['big-endian UTF-16', Buffer.from(`\ufeff${lines}`, 'utf16le').swap16()],
  ['a shell', `# key\nexport TERCET_S3_KEY_ID=id # new\nexport TERCET_S3_SECRET='a+b/c=#d'\n#TERCET_S3_SECRET=old`],
  ['PowerShell', '$env:AWS_ACCESS_KEY_ID = "id"\n$env:AWS_SECRET_ACCESS_KEY = "a+b/c=#d"'],
  ['AWS with one profile', profile('backups', 'id')],
  ['AWS with a default', profile('one', 'other') + profile('default', 'id') + profile('two', 'other')],
])('reads a file of credentials from %s', async (_origin, content) => {
  const credentials = await openS3Credentials({ credentialsFile: save(content) })();
  expect(credentials).toMatchObject({ keyId: 'id', secret: 'a+b/c=#d', sessionToken: undefined });
});

test.each([
  ['id:HIDDEN', 'write the lines TERCET_S3_KEY_ID='],
  [profile('one', 'HIDDEN') + profile('two', 'HIDDEN'), 'several profiles'],
])('refuses the file %j without repeating it', (content, cause) => {
  expect(refusalOf('s3://b', { ...settings, credentialsFile: save(content) })).toContain(cause);
});

test('a flag wins over its variable, and the variables of AWS count for nothing', () => {
  const environment = {
    TERCET_S3_REGION: 'one',
    TERCET_S3_KEY_ID: 'id\r',
    AWS_SECRET_ACCESS_KEY: 'x',
    AWS_ENDPOINT_URL: 'x',
  };
  expect(s3SettingsFromFlags(new Map([['s3-region', ['two']]]), environment)).toEqual({ region: 'two', keyId: 'id' });
});
