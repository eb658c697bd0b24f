/**
 * Gives the S3 client the key for each request, from the environment or from `--s3-credentials-file`. The file has lines such as
 * `TERCET_S3_KEY_ID=…`, or one profile in the format of AWS. No message repeats anything that is in it.
 */

import { readFileSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { OptionsError } from '../../core/config/config.ts';
import { systemErrorCodeOf } from '../store/data-directory.ts';

export interface S3Credentials {
  readonly keyId: string;
  readonly secret: string;
  readonly sessionToken: string | undefined;
  /** Names the place of each field for messages, such as `TERCET_S3_SECRET`. */
  readonly placeOf: (field: Field) => string;
}

export type S3CredentialsSource = () => Promise<S3Credentials>;

type Field = keyof typeof variables;
type Fields = { [Name in Field]?: string | undefined };

const variables = {
  keyId: 'TERCET_S3_KEY_ID',
  secret: 'TERCET_S3_SECRET',
  sessionToken: 'TERCET_S3_SESSION_TOKEN',
} as const;

const fieldsByName: ReadonlyMap<string, Field> = new Map([
  [variables.keyId, 'keyId'],
  [variables.secret, 'secret'],
  [variables.sessionToken, 'sessionToken'],
  ['AWS_ACCESS_KEY_ID', 'keyId'],
  ['AWS_SECRET_ACCESS_KEY', 'secret'],
  ['AWS_SESSION_TOKEN', 'sessionToken'],
]);

/** @throws OptionsError */
export function openS3Credentials(
  settings: Fields & { readonly credentialsFile?: string | undefined },
): S3CredentialsSource {
  if (settings.credentialsFile !== undefined) return followFile(settings.credentialsFile);
  const advice = `set ${variables.keyId} and ${variables.secret}, or write --s3-credentials-file FILE`;
  const credentials = checkFields(settings, (field) => variables[field], advice);
  return async () => credentials;
}

/** Reads the small file for each request, because its time and size do not show every change. */
function followFile(path: string): S3CredentialsSource {
  const file = `${path} (--s3-credentials-file)`;
  let last: S3Credentials;
  try {
    last = parseFile(readFileSync(path), file);
    // A pipe gives its content only once.
    if (!statSync(path).isFile()) return async () => last;
  } catch (error) {
    throw error instanceof OptionsError ? error : new OptionsError(`Cannot read ${file}: ${systemErrorCodeOf(error)}.`);
  }
  return async () => {
    try {
      last = parseFile(await readFile(path), file);
      return last;
    } catch (error) {
      // The file is empty or missing while a program replaces it. The operator learns of it if the store refuses the earlier key.
      const now = systemErrorCodeOf(error) ?? 'no whole key';
      return { ...last, placeOf: (field) => `the earlier ${last.placeOf(field)}, which now gives ${now}` };
    }
  };
}

function parseFile(bytes: Buffer, file: string): S3Credentials {
  const profiles = new Map<string, Fields>();
  let profile = 'default';
  for (const line of decodeText(bytes).split(/[\r\n]+/)) {
    profile = /^\s*\[(.*?)\]/.exec(line)?.[1]?.trim() ?? profile;
    const [, name = '', value = ''] = /^\s*(?:export\s+|set\s+|\$env:)?(\w+)\s*[=:]\s*(.*)$/i.exec(line) ?? [];
    const field = fieldsByName.get(name.toUpperCase());
    if (field === undefined) continue;
    const unquoted = /^(["'])(.*?)\1\s*([#;].*)?$/.exec(value)?.[2] ?? value.replace(/\s+[#;].*/, '');
    profiles.set(profile, { ...profiles.get(profile), [field]: unquoted });
  }
  if (profiles.size > 1 && !profiles.has('default'))
    throw new OptionsError(`${file} has several profiles: keep one, or name one [default].`);
  const [first = {}] = profiles.values();
  const advice = `write the lines ${variables.keyId}=… and ${variables.secret}=…`;
  return checkFields(profiles.get('default') ?? first, (field) => `${variables[field]} in ${file}`, advice);
}

/** PowerShell and Notepad save UTF-16. The decoder drops a byte order mark. */
function decodeText(bytes: Buffer): string {
  if (bytes[0] === 0xfe && bytes.length % 2 === 0) return decodeText(Buffer.from(bytes).swap16());
  return new TextDecoder(bytes[0] === 0xff || bytes[1] === 0 ? 'utf-16le' : 'utf-8').decode(bytes);
}

function checkFields(fields: Fields, placeOf: S3Credentials['placeOf'], advice: string): S3Credentials {
  const [keyId, secret, sessionToken] = [fields.keyId, fields.secret, fields.sessionToken].map(
    (text) => text?.trim() || undefined,
  );
  if (keyId === undefined) throw new OptionsError(`${placeOf('keyId')} is missing: ${advice}.`);
  if (secret === undefined) throw new OptionsError(`${placeOf('secret')} is missing: ${advice}.`);
  // These two go into headers, and Node's error about a wrong header would repeat them.
  for (const [field, text = ''] of [['keyId', keyId] as const, ['sessionToken', sessionToken] as const]) {
    if (/[^!-~]/.test(text)) throw new OptionsError(`${placeOf(field)} has a space or a character that is not ASCII.`);
  }
  return { keyId, secret, sessionToken, placeOf };
}
