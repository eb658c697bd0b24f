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
import { OptionsError } from '../config.ts';
import { isSystemDatabase, templatesDatabase } from '../database/databases.ts';
import type { SecurityObject } from '../database/model.ts';
import { adminsOnly } from '../database/settings.ts';
import type { Overview } from '../overview/core/overview.ts';
import { replacementsId } from '../sharing/replacements.ts';
import { hasManagers } from '../sharing/rights.ts';
import { call, pathOf, unlessMissing } from './restore-calls.ts';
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
  #isNoted = false;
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
  async prepare(replaces: boolean): Promise<void> {
    if (!replaces && !hasManagers(this.#backedUp)) return;
    // An earlier replacement may have ended after the deletion.
    const noted = (await this.#replacements())?.databases[this.#name];
    const present = replaces ? await securityOf(this.#node, this.#name) : undefined;
    const isInUse = present !== undefined && !isDeepStrictEqual(present, adminsOnly);
    const kept = isInUse ? withoutMark(present) : (noted ?? present);
    if (kept === undefined) return;
    [this.#kind, this.#security] = ['kept', kept];
    this.#isNoted = noted !== undefined || hasManagers(kept);
    if (!replaces) return;
    await requireUpgraded(this.#node);
    if (this.#isNoted) await this.#noteReplacement(kept);
    await unlessMissing(call(this.#node, 'DELETE', pathOf(this.#name)));
  }

  /** Comes before the first document. @param inUse the present rights; undefined for a database that is as it was created */
  async settle(inUse: SecurityObject | undefined): Promise<void> {
    if (inUse === undefined) await this.#give();
    else this.#keep(inUse);
    if (this.#isNoted) await this.#noteReplacement(undefined);
  }

  async #give(): Promise<void> {
    // The mark also tells backups and status of an unfinished database. A system database without rights has to stay in service.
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

  #replacements() {
    type Noted = { readonly _rev: string; readonly databases: Readonly<Record<string, SecurityObject>> };
    return unlessMissing(call<Noted>(this.#node, 'GET', `/${templatesDatabase}/${replacementsId}`));
  }

  /** Without `_templates` no device removes a database, so nothing needs to be noted. */
  async #noteReplacement(security: SecurityObject | undefined): Promise<void> {
    const noted = await this.#replacements();
    const body = { ...noted, databases: { ...noted?.databases, [this.#name]: security } };
    await unlessMissing(call(this.#node, 'PUT', `/${templatesDatabase}/${replacementsId}`, body));
  }
}

/** Undefined: there is no such database. */
export function securityOf(node: RunningNode, database: string): Promise<SecurityObject | undefined> {
  return unlessMissing(call(node, 'GET', `${pathOf(database)}/_security`));
}

/** A node before 0.5.0 would let devices clear their copies, and would take no documents after the deletion. @throws OptionsError */
async function requireUpgraded(node: RunningNode): Promise<void> {
  const { nodes } = await call<Overview>(node, 'GET', '/_cluster/overview');
  const older = nodes
    .filter(({ cluster }) => /^0\.[0-4]\./.test(cluster?.version ?? ''))
    .map(({ name }) => name);
  if (older.length > 0)
    throw new OptionsError(`--replace needs 0.5.0 on all nodes: upgrade ${older.join(', ')}.`);
}

function withoutMark({ tercet_restoring: _, ...security }: SecurityObject): SecurityObject {
  return security;
}
