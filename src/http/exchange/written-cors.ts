/** Allowed origins and other CORS settings that admins write over HTTP, under CouchDB's names. */

import { OptionsError, originOf } from '../../config/config.ts';
import { TercetError } from '../../errors/errors.ts';
import type { CorsSettings, SettingSections } from '../../services/services.ts';
import { corsSettings } from './cors.ts';

/** A valid name of a header or method. Node would refuse to send any other text in a header. */
const headerWord = /^[\w!#$%&'*+.^`|~-]+$/;

/** The checks of values in the section `cors`. @throws OptionsError for an invalid origin, with the right form */
export const corsValues: Readonly<Record<string, (value: string) => boolean>> = {
  origins: (value) => {
    for (const origin of splitList(value)) originOf(origin);
    return true;
  },
  credentials: isSwitch,
  headers: (value) => splitList(value).every(isHeaderWord),
  methods: (value) => splitList(value).every(isHeaderWord),
  max_age: (value) => /^\d{1,9}$/.test(value),
};

const known = new WeakMap<SettingSections, CorsSettings | undefined>();

/**
 * Written headers and methods are added to the defaults. If the settings cannot be read, no page is allowed: every answer needs
 * them, even the one that reports the error.
 */
export function writtenCorsSettings(settings: { readonly sections: () => SettingSections }): CorsSettings | undefined {
  let sections: SettingSections;
  try {
    sections = settings.sections();
  } catch (error) {
    if (error instanceof TercetError) return undefined;
    throw error;
  }
  if (!known.has(sections)) known.set(sections, read(sections));
  return known.get(sections);
}

/** An admin can write the settings document directly, past these checks, so invalid values are left out. */
function read(sections: SettingSections): CorsSettings | undefined {
  if (sections.get('chttpd')?.get('enable_cors') !== 'true') return undefined;
  const cors = sections.get('cors') ?? new Map<string, string>();
  const list = (name: string) => splitList(cors.get(name) ?? '');
  const settings = corsSettings(list('origins').flatMap(knownOrigin));
  if (settings === undefined) return undefined;
  const headers = list('headers').filter(isHeaderWord);
  const maxAge = cors.get('max_age') ?? '';
  return {
    ...settings,
    credentials: cors.get('credentials') !== 'false',
    headers: [...new Set([...settings.headers, ...headers.map((header) => header.toLowerCase())])],
    methods: [...new Set([...settings.methods, ...list('methods').filter(isHeaderWord)])],
    maxAgeSeconds: corsValues.max_age?.(maxAge) ? Number(maxAge) : settings.maxAgeSeconds,
  };
}

function knownOrigin(text: string): readonly string[] {
  try {
    return [originOf(text)];
  } catch (error) {
    if (error instanceof OptionsError) return [];
    throw error;
  }
}

export function isSwitch(value: string): boolean {
  return value === 'true' || value === 'false';
}

function isHeaderWord(text: string): boolean {
  return headerWord.test(text);
}

function splitList(text: string): readonly string[] {
  return text.split(',').flatMap((item) => item.trim() || []);
}
