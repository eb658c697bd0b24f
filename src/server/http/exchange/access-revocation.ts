/**
 * Ends open HTTP requests whose user loses the right to them: feeds, long responses, slow uploads, editors, and
 * forwarded requests. The router registers each of them through request/revoke-open-requests.ts.
 *
 * Access control checks a request once. If the request is not answered at once, a grant remembers the user and the
 * `_security` under which it passed. A commit that changes that `_security`, and every commit of `_users`, makes the
 * node compare the grant with the present. Nothing runs while no rights change.
 *
 * 1. A grant ends with its account or its password, and when its user may not use its database any more. The age of a cookie or a
 *    token does not count here: access/token-expiry.ts ends the feeds and editors of a provider's token.
 *    The grant of an anonymous user also ends with `require_valid_user`.
 * 2. An upload ends with any loss, also of a role or of the rights of a database's admin: its handler may have checked those already.
 *    It is compared once more at its last byte, so that nobody keeps a write ready with which to undo his removal.
 * 3. A write that has arrived whole gets its answer. It may be the very write that ended the right.
 * 4. Every other answer is cut, so that it does not look complete. The client learns the reason when it asks again.
 * 5. A request that changes the people of a database ends only with its account. The leader checks it by the latest `_security`.
 *
 * The node that a client is connected to watches the account. A node to which it forwards the request watches `_security` only.
 */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import { runInTimeSlices } from '../../../core/runtime/time-slices.ts';
import type { AccessChangeListener } from '../../../replication/services/live-editing.ts';
import type { NodeServices, Principal } from '../../../replication/services/node-services.ts';
import type { SecurityObject } from '../../../storage/database/model.ts';
import { effectiveDatabaseRight, isAccessRightAtLeast, requireDatabaseReader } from '../../access/database-security.ts';
import { refuseAnonymousIfLoginRequired } from './stored-http-settings.ts';

/** Changes within this time share one comparison. It is longer than the time for which written settings, and so admins, are cached. */
const debounceMs = 250;

export interface InFlightRequestAccessGrant {
  principal: Principal;
  readonly database: string | undefined;
  /** Undefined while this node has no such database. */
  security: SecurityObject | undefined;
  holder: AccessChangeListener;
  /** The request goes on without a login although `require_valid_user` is on. */
  readonly isLoginFree?: boolean;
}

/** The grants that depend on one database, and its `_security` when they were last told of a change. */
interface Watched {
  security: SecurityObject | undefined;
  readonly grants: Set<InFlightRequestAccessGrant>;
}

type Context = Pick<NodeServices, 'access' | 'clock' | 'databases' | 'reportDefect' | 'settings' | 'sharing'>;

export class AccessRevocationMonitor {
  readonly #context: Context;
  /** Each open grant, with the names of the databases on which it depends. */
  readonly #open = new Map<InFlightRequestAccessGrant, readonly string[]>();
  readonly #watched = new Map<string, Watched>();
  readonly #stops: readonly (() => void)[];
  #changed = new Set<string>();
  /** Present from a change until its comparison has ended. */
  #cancelTimer: (() => void) | undefined;
  #changes = 0;

  constructor(context: Context) {
    this.#context = context;
    const onCommit = (name: string) => this.#onCommit(name);
    this.#stops = [context.databases.onCommit(onCommit), context.databases.follow(onCommit)];
  }

  /** Counts the changes that may have ended a right. */
  get changes(): number {
    return this.#changes;
  }

  securityOf(name: string | undefined): SecurityObject | undefined {
    const { databases } = this.#context;
    // Unlike `security()`, this does not throw while the database is being replaced.
    return name !== undefined && databases.has(name) ? databases.get(name).applySettings().security : undefined;
  }

  /** Compares the grant after changes of users, and of the `_security` of these databases, until it is released. */
  keep(grant: InFlightRequestAccessGrant, databases: readonly string[]): void {
    this.release(grant);
    this.#open.set(grant, databases);
    for (const name of databases) {
      const watched = this.#watched.get(name);
      if (watched !== undefined) watched.grants.add(grant);
      else
        this.#watched.set(name, {
          security: this.securityOf(name),
          grants: new Set<InFlightRequestAccessGrant>().add(grant),
        });
    }
  }

  has(grant: InFlightRequestAccessGrant): boolean {
    return this.#open.has(grant);
  }

  release(grant: InFlightRequestAccessGrant): void {
    const databases = this.#open.get(grant);
    if (databases === undefined) return;
    this.#open.delete(grant);
    for (const name of databases) {
      const watched = this.#watched.get(name);
      if (watched?.grants.delete(grant) && watched.grants.size === 0) this.#watched.delete(name);
    }
  }

  /** Tells the holder what has become of its rights. A node that cannot read its users ends the grant, too. */
  compare(grant: InFlightRequestAccessGrant, present = this.#context.access.refreshPrincipal): void {
    if (!this.#open.has(grant)) return;
    try {
      const principal = present(grant.principal);
      if (!grant.isLoginFree) refuseAnonymousIfLoginRequired(this.#context, principal);
      const security = this.securityOf(grant.database);
      const isChanged = principal !== grant.principal || security !== grant.security;
      const loss = isChanged ? this.#loss(grant, principal, security) : undefined;
      grant.principal = principal;
      grant.security = security;
      if (isChanged || grant.database === undefined) grant.holder.changed(principal, loss);
    } catch (error) {
      if (!(error instanceof TercetError)) this.#report(error);
      this.release(grant);
      grant.holder.ended(error instanceof TercetError ? error : failure('service_unavailable'));
    }
  }

  close(): void {
    for (const stop of this.#stops) stop();
    this.#cancelTimer?.();
    this.#changed.clear();
    this.#open.clear();
    this.#watched.clear();
  }

  /** A loss that leaves the user a reader. @throws TercetError for a loss that does not */
  #loss(
    before: InFlightRequestAccessGrant,
    principal: Principal,
    security: SecurityObject | undefined,
  ): TercetError | undefined {
    let hasLost = before.principal.roles.some((role) => !principal.roles.includes(role));
    if (security !== undefined && before.security !== undefined) {
      // A request that had no right so far waits for the gate, or is one that hooks check.
      const had = effectiveDatabaseRight(before.principal, before.security);
      if (had !== 'none') requireDatabaseReader(principal, security);
      // The leader checks a manager's change when it applies the change.
      hasLost ||= !isAccessRightAtLeast(effectiveDatabaseRight(principal, security), had === 'manage' ? 'write' : had);
    }
    return hasLost ? failure('forbidden', 'You lost a right while this request was open.') : undefined;
  }

  #report(error: unknown): void {
    this.#context.reportDefect?.(error, 'checking the rights of open requests');
  }

  /** Runs after every commit. */
  #onCommit(name: string): void {
    if (name !== '_users') {
      const watched = this.#watched.get(name);
      if (watched === undefined) return;
      const security = this.securityOf(name);
      if (security === watched.security) return;
      watched.security = security;
      // People remove each other, and go on writing at once. Such a database names few people, so the comparison is short.
      if (this.#context.sharing?.templateOf(name) !== undefined) {
        for (const grant of [...watched.grants]) this.compare(grant);
        return;
      }
    }
    if (this.#open.size === 0) return;
    this.#changes += 1;
    this.#changed.add(name);
    this.#compareSoon();
  }

  #compareSoon(): void {
    this.#cancelTimer ??= this.#context.clock.after(debounceMs, () => {
      const changed = this.#changed;
      this.#changed = new Set();
      void runInTimeSlices('database:_users', this.#compareAll(changed))
        .catch((error: unknown) => this.#report(error))
        .finally(() => {
          this.#cancelTimer = undefined;
          if (this.#changed.size > 0) this.#compareSoon();
        });
    });
  }

  *#compareAll(changed: ReadonlySet<string>): Generator<void, void> {
    const grants = changed.has('_users')
      ? [...this.#open.keys()]
      : [...changed].flatMap((name) => [...(this.#watched.get(name)?.grants ?? [])]);
    // Thousands of devices may share an account.
    const known = new Map<Principal, Principal>();
    const present = (principal: Principal): Principal => {
      const found = known.get(principal) ?? this.#context.access.refreshPrincipal(principal);
      known.set(principal, found);
      return found;
    };
    for (const grant of grants) {
      this.compare(grant, present);
      yield;
    }
  }
}
