/**
 * Gives one database of a restore its `_security`.
 *
 *     the database                                 has afterwards
 *     is in use, or is replaced                    the rights that it has now
 *     is missing, or empty and closed              those of the backup
 *     is a copy (`--as`) of a shared database      no people, because it would appear in their apps
 *     is a copy of a user's database               no people, because it is another user's, or has neither rule nor quota
 *
 * Users stay out of a database that gets rights, until it has all its documents.
 */

import { isDeepStrictEqual } from 'node:util';
import { isSystemDatabase, templatesDatabase } from '../database/databases.ts';
import type { SecurityObject } from '../database/model.ts';
import { adminsOnly } from '../database/settings.ts';
import { replacementsId } from '../sharing/replacements.ts';
import { hasManagers } from '../sharing/rights.ts';
import { call, pathOf, securityOf, unlessMissing } from './restore-calls.ts';
import type { RestoreNotes } from './restore-notes.ts';
import { type Original, templateOf } from './restored-replication.ts';
import type { RunningNode } from './running-node.ts';

const closedCopy: SecurityObject = { ...adminsOnly, tercet_managers: { names: [], roles: [] } };

export interface RightsOutcome {
  readonly kind: 'kept' | 'given' | 'closed';
  readonly database: string;
  readonly now: SecurityObject;
  readonly backedUp: SecurityObject;
}

interface RightsOptions {
  readonly name: string;
  readonly settings: Original;
  /** Undefined: the whole database is restored. */
  readonly ids: ReadonlySet<string> | undefined;
}

export class RestoredRights {
  readonly #node: RunningNode;
  readonly #name: string;
  readonly #isWhole: boolean;
  readonly #backedUp: SecurityObject;
  #kind: RightsOutcome['kind'];
  #security: SecurityObject;
  #isMarked = false;

  constructor(node: RunningNode, { ids, name, settings }: RightsOptions) {
    this.#node = node;
    this.#name = name;
    this.#isWhole = ids === undefined;
    this.#backedUp = withoutMark(settings.security ?? adminsOnly);
    const isShared = hasManagers(this.#backedUp);
    const isClosed = name !== settings.database && (isShared || templateOf(settings) !== undefined);
    this.#kind = isClosed ? 'closed' : 'given';
    this.#security = !isClosed ? this.#backedUp : isShared ? closedCopy : adminsOnly;
  }

  get outcome(): RightsOutcome {
    return { kind: this.#kind, database: this.#name, now: this.#security, backedUp: this.#backedUp };
  }

  /** Comes before the creation. A replaced database is deleted, and devices see no removal; see sharing/replacements.ts. */
  async prepare(replaces: boolean, notes: RestoreNotes): Promise<void> {
    // An earlier replacement may have ended after the deletion.
    const saved = notes.savedRights(this.#name);
    const present = replaces ? await securityOf(this.#node, this.#name) : undefined;
    const isInUse = present !== undefined && !isDeepStrictEqual(present, adminsOnly);
    const kept = isInUse ? withoutMark(present) : (saved ?? present);
    if (kept === undefined) return;
    [this.#kind, this.#security] = ['kept', kept];
    if (!replaces) return;
    await notes.saveRights(this.#name, kept);
    if (hasManagers(kept)) await noteReplacement(this.#node, this.#name, kept);
    await unlessMissing(call(this.#node, 'DELETE', pathOf(this.#name)));
  }

  /** Comes before the first document. @param inUse the present rights; undefined for a database that is as it was created */
  async settle(inUse: SecurityObject | undefined): Promise<void> {
    if (inUse === undefined) await this.#give();
    else this.#keep(inUse);
    if (hasManagers(this.#security)) await noteReplacement(this.#node, this.#name, undefined);
  }

  async #give(): Promise<void> {
    // A system database without rights has to stay in service.
    const isUsual = isDeepStrictEqual(this.#security, adminsOnly);
    this.#isMarked = this.#isWhole && !(isUsual && isSystemDatabase(this.#name));
    if (this.#isMarked) await this.#put({ ...this.#security, tercet_restoring: true });
    else if (!isUsual) await this.#put(this.#security);
  }

  /** Leaves a database in use as it is. One with the mark got its rights from a restore that was interrupted. */
  #keep(present: SecurityObject): void {
    this.#isMarked = this.#isWhole && present.tercet_restoring === true;
    const isAsGiven = isDeepStrictEqual(withoutMark(present), this.#security);
    if (!isAsGiven || (this.#kind === 'given' && !this.#isMarked)) this.#kind = 'kept';
    this.#security = withoutMark(present);
  }

  async letUsersIn(): Promise<void> {
    if (!this.#isMarked) return;
    const present = await securityOf(this.#node, this.#name);
    // An admin may have changed the rights meanwhile. A node that lags behind may still show those of the creation.
    if (present !== undefined && !isDeepStrictEqual(present, adminsOnly))
      this.#security = withoutMark(present);
    await this.#put(this.#security);
  }

  #put(security: SecurityObject): Promise<unknown> {
    return call(this.#node, 'PUT', `${pathOf(this.#name)}/_security`, security);
  }
}

/**
 * Opens a database whose restore is given up. One that a replacement has deleted stays in the lists of its people, so their devices
 * keep the last copies. @returns whether it exists
 */
export async function reopen(node: RunningNode, name: string, notes: RestoreNotes): Promise<boolean> {
  const present = await securityOf(node, name);
  if (present === undefined) return false;
  const rights = isDeepStrictEqual(present, adminsOnly)
    ? (notes.savedRights(name) ?? present)
    : withoutMark(present);
  if (!isDeepStrictEqual(rights, present)) await call(node, 'PUT', `${pathOf(name)}/_security`, rights);
  if (hasManagers(rights)) await noteReplacement(node, name, undefined);
  return true;
}

/** Without `_templates` no device removes a database, so nothing needs to be noted. */
async function noteReplacement(
  node: RunningNode,
  name: string,
  security: SecurityObject | undefined,
): Promise<void> {
  // The question for a `_security` also makes the node catch up with the leader.
  if ((await securityOf(node, templatesDatabase)) === undefined) return;
  const path = `/${templatesDatabase}/${replacementsId}`;
  type Noted = { readonly _rev: string; readonly databases: Readonly<Record<string, SecurityObject>> };
  const noted = await unlessMissing(call<Noted>(node, 'GET', path));
  if (isDeepStrictEqual(noted?.databases[name], security)) return;
  await call(node, 'PUT', path, { ...noted, databases: { ...noted?.databases, [name]: security } });
}

function withoutMark({ tercet_restoring: _, ...security }: SecurityObject): SecurityObject {
  return security;
}
