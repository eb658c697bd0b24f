/**
 * Checks the options that apps give to the client library and the browser device, and takes credentials out of URLs. A
 * call honours a known option or refuses it: no compiler finds `idempotencykey` in JavaScript or in a variable, and a
 * program that relies on it would pay twice. Other names pass, because programs hand on objects with fields of their
 * own.
 */

import { appNameRule, isAppName, isAppVersion } from '../../../core/sync/app-versions.ts';
import { invalidCallError } from '../client-errors.ts';
import type { AppVersion, ClientOptions } from '../types/client-types.ts';

export const writeCallOptionNames = 'idempotencyKey ack w';
export const listCallOptionNames = 'startKey endKey inclusiveEnd descending skip limit designs';
export const feedCallOptionNames = 'since live checkpoint includeDocuments selector limit designs';

/** The options of all calls, apart from those that promise nothing where they are ignored, such as `together`. */
const knownOptionNames = `signal deadlineMs ${writeCallOptionNames} ${listCallOptionNames} ${feedCallOptionNames} r rev conflicts consistency type onProgress range sort after credentials headers fetch session exactNumbers schema timeoutMs attachments key fields`;

const normalizeNames = (names: string) => ` ${names} `.toLowerCase().replaceAll('_', '');

/** @param names separated by spaces. An option without a value counts as absent. @throws RequestError 400 */
export function refuseMisplacedOptions(options: object | undefined, names: string): void {
  for (const [name, value] of Object.entries(options ?? {}))
    if (
      value !== undefined &&
      !names.split(' ').includes(name) &&
      normalizeNames(`${knownOptionNames} ${names}`).includes(normalizeNames(name))
    )
      throw invalidCallError(`This call has no option "${name}", only: ${names}`);
}

/** As {@link refuseMisplacedOptions}, with the two options that every call has. */
export function checkCallOptions(options: object | undefined, names = ''): void {
  refuseMisplacedOptions(options, `signal deadlineMs ${names}`.trim());
}

/** An `app` without a number as its `version` is a field of the program's own. */
export function parseAppOption({ app }: Pick<ClientOptions, 'app'>): AppVersion | undefined {
  if (typeof app?.version !== 'number') return undefined;
  const { databases, name = '', perUser, perUserPrefix, templates, version } = app;
  if (isAppName(name) && isAppVersion(`${version}`))
    return { name, version, databases, perUser, perUserPrefix, templates };
  throw new TypeError(`\`app\` needs a name of ${appNameRule}, and a whole number from 1 as its version.`);
}

/** A password may contain `@` or `/`. Digits and a slash after the colon are a port, and the `@` then belongs to the path. */
const nameAndPassword = /^(\w*:?\/\/)([^/:[]*)(?::(?!\d+\/)([^/]*|[^@]*))?@/;

/**
 * Moves name and password from the addresses into the options, because `fetch` refuses such a URL and repeats the password in its
 * error. The credentials are a copy, which `changePassword` may change.
 */
export function extractUrlCredentials<Address, Options extends Pick<ClientOptions, 'credentials' | 'token'>>(
  addresses: readonly Address[],
  options: Options,
): [Address[], Options] {
  let { credentials } = options;
  const take = (_: string, scheme: string, ...parts: string[]) => {
    const [name = '', password = ''] = parts
      .slice(0, 2)
      .map((part) => part?.replace(/(%[\da-f]{2})+/gi, decodeURIComponent));
    credentials ??= { name, password };
    if (credentials.name !== name || credentials.password !== password)
      throw new TypeError('The addresses and `credentials` must not name different users or passwords.');
    return scheme;
  };
  const bare = addresses.map((each) =>
    typeof each === 'string' ? (each.replace(nameAndPassword, take) as Address) : each,
  );
  if (options.token !== undefined && (credentials || typeof options.token !== 'function'))
    throw new TypeError('`token` is a function that gives a token, in place of a name and password.');
  return [bare, { ...options, ...(credentials && { credentials: { ...credentials } }) }];
}
