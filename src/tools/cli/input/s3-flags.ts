/** The flags and variables by which commands and nodes reach an S3 store. The key has no flag, because others may see command lines. */

import type { S3Settings } from '../../../storage/objects/open-object-store.ts';
import type { CliFlagTable, CliFlagValues } from './flags.ts';

export const s3Flags = {
  's3-endpoint': {
    value: 'URL',
    help: 'The S3-compatible store of an s3:// location, without the bucket (or TERCET_S3_ENDPOINT).',
  },
  's3-region': { value: 'NAME', help: "The bucket's region (default us-east-1, or TERCET_S3_REGION)." },
  's3-addressing': {
    value: 'STYLE',
    help: 'path (default) puts the bucket into the path of a request, virtual into its host name.',
  },
  's3-credentials-file': {
    value: 'FILE',
    help: 'Has the lines TERCET_S3_KEY_ID=… and TERCET_S3_SECRET=…, and is read again when it changes.\nWithout it, the key comes from these two variables.',
  },
} as const satisfies CliFlagTable;

/** A flag wins over its variable. `openObjectStore` checks the values. */
export function s3SettingsFromFlags(
  values: CliFlagValues,
  environment: Readonly<Record<string, string | undefined>>,
): S3Settings {
  // A file of variables that was saved on Windows leaves a carriage return in each value.
  const variable = (name: string) =>
    environment[`TERCET_${name.toUpperCase().replaceAll('-', '_')}`]?.replace(/[\r\n]+$/, '') || undefined;
  const setting = (flag: keyof typeof s3Flags | 'tls-ca') => values.get(flag)?.[0] ?? variable(flag);
  return {
    endpoint: setting('s3-endpoint'),
    region: setting('s3-region'),
    addressing: setting('s3-addressing'),
    credentialsFile: setting('s3-credentials-file'),
    keyId: variable('s3-key-id'),
    secret: variable('s3-secret'),
    sessionToken: variable('s3-session-token'),
    tlsCaFile: setting('tls-ca'),
  };
}
