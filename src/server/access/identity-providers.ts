/**
 * Validates the option `providers`, the issuers of the JWTs that sign people in. wiring/access.ts calls it before the
 * node opens its data, because a mistake there would lock everybody out, or let strangers in.
 */

import { OptionsError, type ProviderOptions, refuseUnknownConfigKeys } from '../../core/config/config.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import { isHttpsOrLoopbackUrl, type JwksSource, type ParsedJwks, parseJwks } from './jwks.ts';
import { type ClaimCondition, parseClaimCondition } from './required-claims.ts';

/** The steps of a JSON Pointer, and its text for messages. */
export interface JwtClaimPointer {
  readonly pointer: string;
  readonly steps: readonly string[];
}

export interface IdentityProvider {
  readonly label: string;
  readonly issuers: readonly string[];
  /** Whether the issuers were given as a list, whose one key set may hold keys that are meant for only some of them. */
  readonly hasIssuerList: boolean;
  readonly audience: readonly string[];
  readonly keys: JwksSource | ParsedJwks;
  readonly name: JwtClaimPointer;
  readonly roles: JwtClaimPointer | undefined;
  readonly hasPlainNames: boolean;
  readonly requiredClaims: readonly (JwtClaimPointer & ClaimCondition)[];
}

const optionFields = ['issuer', 'audience', 'keys', 'roles', 'name', 'plain_names', 'claims'];
/** Clerk signs tokens for a session that still owes a step, such as a second factor, and its own library takes them for nobody's. */
const defaultClaims = { '/sts': { not: ['pending'] } };
const example = '{"auth": {"issuer": "https://login.example/", "audience": ["tercet"]}}';
const safeAddress = 'an https:// URL without a password (http:// only on loopback)';

/** @throws OptionsError */
export function parseIdentityProviders(
  given: Readonly<Record<string, ProviderOptions>>,
  { hasAdmin, hasSignUp }: { readonly hasAdmin: boolean; readonly hasSignUp: boolean },
): readonly IdentityProvider[] {
  if (!isJsonObject(given) || !Object.values(given).every(isJsonObject))
    throw new OptionsError(`--providers has an object for each provider, under a label: write ${example}.`);
  const providers = Object.entries(given).map(([label, options]) => parseIdentityProvider(label, options));
  if (providers.length > 0 && !hasAdmin)
    throw new OptionsError('Without an admin everybody may do everything: add --admin to --providers.');
  const twice = providers.flatMap(({ issuers }) => issuers).find((issuer, at, all) => all.indexOf(issuer) < at);
  if (twice !== undefined)
    throw new OptionsError(`Two providers have the issuer ${twice}: keep one, with both audiences.`);
  const plain = providers.filter(({ hasPlainNames }) => hasPlainNames);
  if (plain.length > 1)
    throw new OptionsError('Two providers could give the same name: keep "plain_names" for one of them.');
  if (plain.length > 0 && hasSignUp)
    throw new OptionsError(
      'With "plain_names" a stranger could sign up under the name of a provider\'s person: leave out --sign-up on.',
    );
  return providers;
}

function parseIdentityProvider(label: string, options: ProviderOptions): IdentityProvider {
  if (!/^[a-z0-9]{1,32}$/.test(label))
    throw new OptionsError(`"${label}" cannot be a provider's label: use 1 to 32 lower-case letters and digits.`);
  refuseUnknownConfigKeys(`field of the provider ${label} called`, options, optionFields);
  const { claims = {}, issuer, keys, name = '/sub', plain_names: hasPlainNames = false, roles } = options;
  const invalidField = (field: string, rule: string) =>
    new OptionsError(`"${field}" of the provider ${label} must be ${rule}.`);
  const claim = (field: string, pointer: unknown): JwtClaimPointer => {
    if (typeof pointer !== 'string' || !/^(\/([^~/]|~[01])+)+$/.test(pointer))
      throw invalidField(field, 'a JSON Pointer such as /realm_access/roles, with ~1 for a slash within a name');
    const steps = pointer.split('/').slice(1);
    return { pointer, steps: steps.map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~')) };
  };
  const source = (): IdentityProvider['keys'] => {
    if (keys === undefined) {
      // Issuers with keys of their own also choose their subjects, so one of them could take the names of another's people.
      if (typeof issuer !== 'string')
        throw invalidField('keys', 'given for a list of issuers. Issuers that share no keys need a label each');
      if (isHttpsOrLoopbackUrl(issuer)) return { issuer };
      throw invalidField('issuer', `${safeAddress}, unless "keys" says where the keys are`);
    }
    if (typeof keys === 'string') {
      if (isHttpsOrLoopbackUrl(keys)) return { url: keys };
      throw invalidField('keys', safeAddress);
    }
    try {
      return parseJwks(keys);
    } catch (error) {
      throw invalidField('keys', `a URL or a key set, but ${(error as Error).message}`);
    }
  };
  const requiredClaim = ([pointer, given]: [string, unknown]) => {
    const condition = parseClaimCondition(given);
    if (condition === undefined)
      throw invalidField(pointer, 'a list of allowed values such as ["active", null], or {"not": ["anonymous"]}');
    return { ...claim(pointer, pointer), ...condition };
  };
  const issuers = [...new Set([issuer].flat())];
  if (issuers.length === 0 || !issuers.every(isText))
    throw invalidField('issuer', 'the text that its tokens have as "iss", or a list of such texts');
  if (!isJsonObject(claims)) throw invalidField('claims', 'an object such as {"/email_verified": [true]}');
  const audience = [options.audience].flat();
  if (audience.length === 0 || !audience.every(isText))
    throw invalidField('audience', 'a list of texts, one of which its tokens have as "aud"');
  if (typeof hasPlainNames !== 'boolean') throw invalidField('plain_names', 'true or false');
  return {
    label,
    issuers,
    hasIssuerList: Array.isArray(issuer),
    audience,
    keys: source(),
    name: claim('name', name),
    roles: roles === undefined ? undefined : claim('roles', roles),
    hasPlainNames,
    requiredClaims: Object.entries({ ...defaultClaims, ...claims }).map(requiredClaim),
  };
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== '';
}
