/**
 * The title of a shared database, for the commands and the index of sharing. It is the field `tercet_title` of
 * `_security`, so the log, backups and switches carry it, and every node has it in memory. Nodes of earlier releases
 * keep the field when they change rights.
 *
 * 1. A removed title stays as the empty text. So an initial title, which a device may send late, never undoes a choice.
 * 2. A `_security` without the field keeps the title while the database stays shared, because its writer means rights.
 */

import { limits } from '../../core/config/config.ts';
import { failure } from '../../core/errors/errors.ts';
import type { SharedDatabaseTitleChange, SharingPrincipal } from '../../replication/services/sharing.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import { isSharedDatabaseSecurity, requireManageRight } from './rights.ts';

/** Undefined for none. Earlier releases stored any JSON under this name. */
export function sharedDatabaseTitleOf(security: SecurityObject | undefined): string | undefined {
  const title = security?.tercet_title;
  return isTitle(title) && title !== '' ? title : undefined;
}

/** Returns the same object if nothing changes. @throws TercetError `forbidden`, `bad_request` */
export function changeSharedDatabaseTitle(
  security: SecurityObject,
  by: SharingPrincipal,
  { isInitial, title }: SharedDatabaseTitleChange,
): SecurityObject {
  requireManageRight(security, by);
  requireTitle(title);
  // Invariant 1.
  const stays = isInitial ? security.tercet_title !== undefined : security.tercet_title === title;
  return stays ? security : { ...security, tercet_title: title };
}

/** For a `_security` that is replaced as a whole (invariant 2). @throws TercetError `bad_request` */
export function keepSharedDatabaseTitle(before: SecurityObject, after: SecurityObject): SecurityObject {
  if (!isSharedDatabaseSecurity(after)) return after;
  if (after.tercet_title !== undefined) requireTitle(after.tercet_title);
  return isTitle(before.tercet_title) ? { tercet_title: before.tercet_title, ...after } : after;
}

function requireTitle(title: unknown): void {
  if (isTitle(title)) return;
  const limit = 'sharedTitleCharactersMax';
  throw failure('bad_request', `A title is a text of at most ${limits[limit]} characters (${limit}).`, { limit });
}

/** A character is a code point, which takes one or two units of a text. */
function isTitle(value: unknown): value is string {
  const max = limits.sharedTitleCharactersMax;
  return typeof value === 'string' && value.length <= 2 * max && [...value].length <= max;
}
