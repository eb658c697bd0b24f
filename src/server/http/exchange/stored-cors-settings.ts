/** Validates and reads the CORS settings that admins store through CouchDB's `_config` API, for the HTTP server. */

import { OptionsError, parseCorsOrigin } from '../../../core/config/config.ts';
import type { ConfigSections, CorsSettings } from '../../../replication/services/node-services.ts';
import { defaultCorsSettings } from './cors.ts';
import { sectionsIfReadable } from './stored-http-settings.ts';

/** A valid name of a header or method. Node would refuse to send any other text in a header. */
const httpToken = /^[\w!#$%&'*+.^`|~-]+$/;

/** The checks of values in the section `cors`. @throws OptionsError for an invalid origin, with the right form */
export const corsSettingValidators: Readonly<Record<string, (value: string) => boolean>> = {
  origins: (value) => {
    for (const origin of splitList(value)) parseCorsOrigin(origin);
    return true;
  },
  credentials: isBooleanString,
  headers: (value) => splitList(value).every(isHttpToken),
  methods: (value) => splitList(value).every(isHttpToken),
  max_age: (value) => /^\d{1,9}$/.test(value),
};

/** Fauxton writes a list without `COPY` and `PATCH`, which can do no more than `PUT`. */
const impliedMethods: Readonly<Record<string, readonly string[]>> = { GET: ['HEAD'], PUT: ['COPY', 'PATCH'] };

const cache = new WeakMap<ConfigSections, CorsSettings | undefined>();

/**
 * The settings in force. If they cannot be read, no page is allowed: every answer needs them, even the one that reports the error.
 */
export function readStoredCorsSettings(settings: {
  readonly sections: () => ConfigSections;
}): CorsSettings | undefined {
  const sections = sectionsIfReadable(settings);
  if (sections === undefined) return undefined;
  if (!cache.has(sections)) cache.set(sections, inForce(sections));
  return cache.get(sections);
}

function inForce(sections: ConfigSections): CorsSettings | undefined {
  const { isEnabled, ...settings } = parseStoredCorsSettings(sections);
  return isEnabled && settings.origins.length > 0 ? settings : undefined;
}

/**
 * The settings, also while CORS is off. Written headers are added to the defaults, which Tercet's own clients need. An admin can write
 * the settings document directly, past the checks, so invalid values are left out.
 */
export function parseStoredCorsSettings(sections: ConfigSections | undefined): CorsSettings & { isEnabled: boolean } {
  const cors = sections?.get('cors') ?? new Map<string, string>();
  const list = (name: string) => splitList(cors.get(name) ?? '');
  const methods = list('methods')
    .filter(isHttpToken)
    .map((method) => method.toUpperCase());
  const headers = list('headers').filter(isHttpToken);
  const maxAge = cors.get('max_age') ?? '';
  return {
    isEnabled: sections?.get('chttpd')?.get('enable_cors') === 'true',
    origins: list('origins').flatMap(knownOrigin),
    credentials: cors.get('credentials') !== 'false',
    headers: [...new Set([...defaultCorsSettings.headers, ...headers.map((header) => header.toLowerCase())])],
    methods:
      methods.length === 0
        ? defaultCorsSettings.methods
        : [...new Set(methods.flatMap((each) => [each, ...(impliedMethods[each] ?? [])]))],
    maxAgeSeconds: corsSettingValidators.max_age?.(maxAge) ? Number(maxAge) : defaultCorsSettings.maxAgeSeconds,
  };
}

function knownOrigin(text: string): readonly string[] {
  try {
    return [parseCorsOrigin(text)];
  } catch (error) {
    if (error instanceof OptionsError) return [];
    throw error;
  }
}

export function isBooleanString(value: string): boolean {
  return value === 'true' || value === 'false';
}

function isHttpToken(text: string): boolean {
  return httpToken.test(text);
}

function splitList(text: string): readonly string[] {
  return text.split(',').flatMap((item) => item.trim() || []);
}
