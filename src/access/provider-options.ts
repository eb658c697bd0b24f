/** Checks the option `providers` before the node opens its data. A slip there would lock everybody out, or let strangers in. */

import { OptionsError, type ProviderOptions, refuseUnknown } from '../config/config.ts';
import { isJsonObject } from '../document/json/json-values.ts';
import { isSafeAddress, type KeySet, type KeySource, keySetOf } from './key-sets.ts';

/** The steps of a JSON Pointer, and its text for messages. */
export interface Claim {
  readonly pointer: string;
  readonly steps: readonly string[];
}

export interface Provider {
  readonly label: string;
  readonly issuer: string;
  readonly audience: readonly string[];
  readonly keys: KeySource | KeySet;
  readonly name: Claim;
  readonly roles: Claim | undefined;
  readonly hasPlainNames: boolean;
}

const members = ['issuer', 'audience', 'keys', 'roles', 'name', 'plain_names'];
const example = '{"auth": {"issuer": "https://login.example/", "audience": ["tercet"]}}';
const safeAddress = 'an https:// URL without a password (http:// only on loopback)';

/** @throws OptionsError */
export function checkedProviders(
  given: Readonly<Record<string, ProviderOptions>>,
  { hasAdmin, hasSignUp }: { readonly hasAdmin: boolean; readonly hasSignUp: boolean },
): readonly Provider[] {
  if (!isJsonObject(given) || !Object.values(given).every(isJsonObject))
    throw new OptionsError(`--providers has an object for each provider, under a label: write ${example}.`);
  const providers = Object.entries(given).map(([label, options]) => checkedProvider(label, options));
  if (providers.length > 0 && !hasAdmin)
    throw new OptionsError('Without an admin everybody may do everything: add --admin to --providers.');
  const twice = providers.find(({ issuer }, at) => providers.findIndex((each) => each.issuer === issuer) < at);
  if (twice !== undefined)
    throw new OptionsError(`Two providers have the issuer ${twice.issuer}: keep one, with both audiences.`);
  const plain = providers.filter(({ hasPlainNames }) => hasPlainNames);
  if (plain.length > 1)
    throw new OptionsError('Two providers could give the same name: keep "plain_names" for one of them.');
  if (plain.length > 0 && hasSignUp)
    throw new OptionsError(
      'With "plain_names" a stranger could sign up under the name of a provider\'s person: leave out --sign-up on.',
    );
  return providers;
}

function checkedProvider(label: string, options: ProviderOptions): Provider {
  if (!/^[a-z0-9]{1,32}$/.test(label))
    throw new OptionsError(`"${label}" cannot be a provider's label: use 1 to 32 lower-case letters and digits.`);
  refuseUnknown(`field of the provider ${label} called`, options, members);
  const { issuer, keys, name = '/sub', plain_names: hasPlainNames = false, roles } = options;
  const wrong = (member: string, rule: string) =>
    new OptionsError(`"${member}" of the provider ${label} must be ${rule}.`);
  const claim = (member: string, pointer: unknown): Claim => {
    if (typeof pointer !== 'string' || !/^(\/([^~/]|~[01])+)+$/.test(pointer))
      throw wrong(member, 'a JSON Pointer such as /realm_access/roles, with ~1 for a slash within a name');
    const steps = pointer.split('/').slice(1);
    return { pointer, steps: steps.map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~')) };
  };
  const source = (): Provider['keys'] => {
    if (keys === undefined) {
      if (isSafeAddress(issuer)) return { issuer };
      throw wrong('issuer', `${safeAddress}, unless "keys" says where the keys are`);
    }
    if (typeof keys === 'string') {
      if (isSafeAddress(keys)) return { url: keys };
      throw wrong('keys', safeAddress);
    }
    try {
      return keySetOf(keys);
    } catch (error) {
      throw wrong('keys', `a URL or a key set, but ${(error as Error).message}`);
    }
  };
  if (!isText(issuer)) throw wrong('issuer', 'the text that its tokens have as "iss"');
  const audience = [options.audience].flat();
  if (audience.length === 0 || !audience.every(isText))
    throw wrong('audience', 'a list of texts, one of which its tokens have as "aud"');
  if (typeof hasPlainNames !== 'boolean') throw wrong('plain_names', 'true or false');
  return {
    label,
    issuer,
    audience,
    keys: source(),
    name: claim('name', name),
    roles: roles === undefined ? undefined : claim('roles', roles),
    hasPlainNames,
  };
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== '';
}
