/** The interface by which HTTP lets users create databases and share them by invitation; src/server/sharing implements it. */

import type { AuditTrail } from '../../core/runtime/audit-trail.ts';
import type { Database } from '../../storage/database/database.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import type { IndexDesign } from './indexes.ts';
import type { DocumentAccessHooks, Principal } from './node-services.ts';

/** In ascending order: each right includes those before it. */
export const databaseRights = ['none', 'read', 'write', 'manage', 'admin'] as const;
export type DatabaseRight = (typeof databaseRights)[number];

export const grantableRights = ['read', 'write', 'manage'] as const;
export type GrantableRight = (typeof grantableRights)[number];

export type SharingPrincipal = Pick<Principal, 'isAdmin' | 'name' | 'roles'> & {
  readonly audit?: AuditTrail | undefined;
};
export type UserNameAndRoles = Pick<SharingPrincipal, 'name' | 'roles'>;

export interface SharingInvitation {
  /** The SHA-256 of the secret, in hex digits. */
  readonly id: string;
  readonly right: GrantableRight;
  /** The number of people who can still join by it. */
  readonly uses: number;
  /** In the form of ISO 8601. */
  readonly expires: string;
}

export interface SharedDatabaseListEntry {
  readonly name: string;
  readonly template: string;
  readonly right: DatabaseRight;
  readonly title?: string | undefined;
}

export interface SharedDatabaseTitleChange {
  /** As the request has it. The empty text removes the title. */
  readonly title: unknown;
  /** The change applies only to a database that never had a title. */
  readonly isInitial: boolean;
}

/**
 * Changes of rights. They run on the cluster's leader only, and check the rights of `by` themselves.
 * @throws TercetError `not_leader`, `forbidden`, `not_found`, `conflict`, `too_many_requests`, ...
 */
export interface DatabaseSharingCommands {
  /** Creates a database from the template that its name begins with. */
  create(database: string, by: SharingPrincipal): Promise<void>;
  delete(database: string, by: SharingPrincipal): Promise<void>;
  invite(
    database: string,
    by: SharingPrincipal,
    request: Omit<SharingInvitation, 'expires'> & { readonly days: number },
  ): Promise<SharingInvitation>;
  withdraw(database: string, by: SharingPrincipal, id: string): Promise<void>;
  /** Returns the right that the person has afterwards. */
  join(database: string, by: SharingPrincipal, secret: string): Promise<DatabaseRight>;
  setRight(
    database: string,
    by: SharingPrincipal,
    change: { readonly name: string; readonly right: GrantableRight | 'none' },
  ): Promise<void>;
  /** Returns the title that the database has afterwards. */
  setTitle(database: string, by: SharingPrincipal, change: SharedDatabaseTitleChange): Promise<string | undefined>;
  /** Takes a name out of all shared databases. */
  leaveAll(name: string, by: SharingPrincipal): Promise<void>;
  /** Replaces the `_security` of any database, between its other changes. `next` checks the right, and gives undefined for no change. */
  changeSecurity(
    database: Database,
    next: (latest: SecurityObject) => SecurityObject | undefined,
    audit: AuditTrail | undefined,
  ): Promise<void>;
}

export interface DatabaseSharingServices {
  readonly changes: DatabaseSharingCommands;
  /** The rules for the documents of `_templates`. */
  readonly templateHooks: DocumentAccessHooks;
  /** The templates from which people can create databases. @throws TercetError while this node cannot read them */
  templateNames(): Promise<readonly string[]>;
  /** Undefined for a database that is not shared. */
  templateOf(database: string): string | undefined;
  /** The views and indexes that a database has from its template. The list is the same object until the template changes. */
  indexDesignsOf(database: string): readonly IndexDesign[] | 'unreadable' | undefined;
  /** Undefined for a database that is not shared, or has no title. */
  titleOf(database: string): string | undefined;
  /** Whether the name has a template, a maker and an id. */
  hasSharedForm(database: string): boolean;
  /** `{template}-{maker}-`, if the name begins with the name of a template. */
  prefixMeantBy(database: string, maker: string): string | undefined;
  /** Whether the database is shared, or its name has that form and a template that exists. */
  mayBeShared(database: string): boolean;
  /** Whether the name is that of a database which this person would create from a template. */
  isMadeBy(database: string, person: SharingPrincipal): boolean;
  /** The shared databases that name the person or one of the person's roles. Reads no other database. */
  databasesOf(person: UserNameAndRoles): readonly SharedDatabaseListEntry[];
  /**
   * Whether a database that the person's list lacks was deleted by a server admin while the person took part. Undefined: no record tells.
   * @param seenCommit the place in the cluster's log of the device's last list
   */
  wasDeletedByAdmin(database: string, person: UserNameAndRoles, seenCommit: number): boolean | undefined;
  /** The name of this run of a node without peers, which a device sends back with its next request for a list. */
  presentRun(): Promise<string | undefined>;
  /** Whether the data directory was put back to a time before that run. */
  isRunLost(run: string): boolean;
  /** A database with the name of a shared one may be shared if the disk has damaged its rights. */
  isSharedOrUnreadable(database: string): boolean;
  /** False while this node cannot read the rights of some database, so that lists may lack it. */
  readonly knowsAll: boolean;
  /** Calls back when the person's databases, their titles or the templates have changed. The returned function stops that. */
  watch(person: SharingPrincipal, listener: () => void): () => void;
  /** The invitations that can be used now. */
  invitationsOf(database: Database): readonly SharingInvitation[];
}
