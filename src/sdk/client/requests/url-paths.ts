/** Escapes database, document and attachment names for a client's URLs, so that none leads to another endpoint. */

import { appVersionParameter } from '../../../core/sync/app-versions.ts';
import { invalidCallError } from '../client-errors.ts';
import type { AppVersion } from '../types/client-types.ts';

/** @throws RequestError 400 */
export function clientDatabaseUrlPath(name: string): string {
  return `/${segment(name, 'illegal_database_name', /^_(users|replicator|global_changes|templates)$/.test(name))}`;
}

/** The document's part of a URL; `_design/` and `_local/` keep their slash. @throws RequestError 400 */
export function documentUrlPath(id: string): string {
  const [, kind = '', name = id] = /^(_design\/|_local\/)(.*)/s.exec(id) ?? [];
  return kind + segment(name, 'illegal_docid', kind !== '');
}

/** @throws RequestError 400 */
export function attachmentUrlPath(id: string, name: string): string {
  return `${documentUrlPath(id)}/${segment(name, 'bad_request', false)}`;
}

function segment(name: string, error: string, mayBeReserved: boolean): string {
  if (typeof name !== 'string' || /^\.{0,2}$/.test(name) || (name.startsWith('_') && !mayBeReserved))
    throw invalidCallError(
      `${Object(name).then ? 'Await the promise: a name' : JSON.stringify(name)} must be a text, and not "", ".", ".." or "_…".`,
      error,
    );
  try {
    return encodeURIComponent(name);
  } catch {
    throw invalidCallError(`${JSON.stringify(name)} is not well-formed Unicode.`, error);
  }
}

export function withAppParameter(url: string, app: AppVersion | undefined): string {
  return app ? `${url}${url.includes('?') ? '&' : '?'}${appVersionParameter}=${app.name}.${app.version}` : url;
}

/** Parameters without a value are left out. */
export function queryText(query: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const parameters = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return parameters.length === 0 ? '' : `?${parameters.join('&')}`;
}
