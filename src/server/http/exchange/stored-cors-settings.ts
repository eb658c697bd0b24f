/** Validates and reads the CORS settings that admins store through CouchDB's `_config` API, for the HTTP server. */

import { OptionsError, parseCorsOrigin } from '../../../core/config/config.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import type { ConfigSections, CorsSettings } from '../../../replication/services/node-services.ts';
import { corsSettingsForOrigins } from './cors.ts';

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

const cache = new WeakMap<ConfigSections, CorsSettings | undefined>();

/**
 * Written headers and methods are added to the defaults. If the settings cannot be read, no page is allowed: every answer needs
 * them, even the one that reports the error.
 */
export function readStoredCorsSettings(settings: {
  readonly sections: () => ConfigSections;
}): CorsSettings | undefined {
  let sections: ConfigSections;
  try {
    sections = settings.sections();
  } catch (error) {
    if (error instanceof TercetError) return undefined;
    throw error;
  }
  if (!cache.has(sections)) cache.set(sections, read(sections));
  return cache.get(sections);
}

/** An admin can write the settings document directly, past these checks, so invalid values are left out. */
function read(sections: ConfigSections): CorsSettings | undefined {
  if (sections.get('chttpd')?.get('enable_cors') !== 'true') return undefined;
  const cors = sections.get('cors') ?? new Map<string, string>();
  const list = (name: string) => splitList(cors.get(name) ?? '');
  const settings = corsSettingsForOrigins(list('origins').flatMap(knownOrigin));
  if (settings === undefined) return undefined;
  const headers = list('headers').filter(isHttpToken);
  const maxAge = cors.get('max_age') ?? '';
  return {
    ...settings,
    credentials: cors.get('credentials') !== 'false',
    headers: [...new Set([...settings.headers, ...headers.map((header) => header.toLowerCase())])],
    methods: [...new Set([...settings.methods, ...list('methods').filter(isHttpToken)])],
    maxAgeSeconds: corsSettingValidators.max_age?.(maxAge) ? Number(maxAge) : settings.maxAgeSeconds,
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
