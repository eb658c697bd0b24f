/**
 * Reads the settings for logins and sizes that admins store through CouchDB's `_config` API, for the HTTP server.
 * endpoints/configuration.ts writes them. An admin can also write their document directly, so an invalid value counts as none.
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import type {
  ConfigSections,
  HttpLimits,
  NodeServices,
  Principal,
} from '../../../replication/services/node-services.ts';

type Settings = Pick<NodeServices, 'settings'>;

/** The limits that a setting raises. No setting lowers one, because stored documents have to pass again when they are copied. */
export const raisableLimits = {
  'couchdb/max_document_size': {
    limit: 'documentBytesMax',
    // A document is held in memory, and travels in one request with its history.
    bytesMaxOf: (own: HttpLimits) => Math.floor(0.8 * own.requestBodyBytesMax),
  },
  'chttpd/max_http_request_size': {
    limit: 'attachedBodyBytesMax',
    // Attachments go to the disk as they arrive, so memory sets no bound. This is CouchDB's default.
    bytesMaxOf: (_own: HttpLimits) => 2 ** 32,
  },
} as const;

const limitsBySections = new WeakMap<ConfigSections, HttpLimits>();

/** The node's own limits, raised by the settings. */
export function httpLimitsInForce(services: Settings, own: HttpLimits): HttpLimits {
  const sections = sectionsIfReadable(services.settings);
  if (sections === undefined) return own;
  if (!limitsBySections.has(sections)) limitsBySections.set(sections, raiseLimits(own, sections));
  return limitsBySections.get(sections)!;
}

function raiseLimits(own: HttpLimits, sections: ConfigSections): HttpLimits {
  const raised = Object.entries(raisableLimits).map(([key, { bytesMaxOf, limit }]) => {
    const [section = '', name = ''] = key.split('/');
    const written = Number(sections.get(section)?.get(name)) || 0;
    return [limit, Math.max(own[limit], Math.min(written, bytesMaxOf(own)))];
  });
  return { ...own, ...Object.fromEntries(raised) };
}

/** @throws TercetError if the settings cannot be read, so that a failing disk opens nothing */
export function isLoginRequired({ settings }: Settings): boolean {
  return settings?.sections().get('chttpd')?.get('require_valid_user') === 'true';
}

/** @throws TercetError `unauthorized` for an anonymous user while `require_valid_user` is on */
export function refuseAnonymousIfLoginRequired(services: Settings, { by }: Principal): void {
  if (by === 'anonymous' && isLoginRequired(services)) throw loginRequiredError();
}

export function loginRequiredError(): TercetError {
  return failure('unauthorized', 'Authentication required.');
}

/** The value of `WWW-Authenticate` for answers with the status 401. */
export function storedAuthChallenge(services: Settings): string | undefined {
  const challenge = sectionsIfReadable(services.settings)?.get('chttpd')?.get('WWW-Authenticate');
  return challenge !== undefined && isAuthChallenge(challenge) ? challenge : undefined;
}

/** A scheme and its parameters, in characters that a header can hold. */
export function isAuthChallenge(text: string): boolean {
  return /^[\w-]{1,32}(?: [ -~]{1,256})?$/.test(text);
}

/** Every request needs these settings, even one whose answer reports that the disk fails. */
export function sectionsIfReadable(settings: { sections(): ConfigSections } | undefined): ConfigSections | undefined {
  try {
    return settings?.sections();
  } catch (error) {
    if (error instanceof TercetError) return undefined;
    throw error;
  }
}
