/** Databases that people create and share by themselves; src/sharing keeps them. */

import type { Database } from '../database/database.ts';
import type { SecurityObject } from '../database/model.ts';
import type { DocumentHooks, Principal } from './services.ts';

/** In ascending order: each right includes those before it. */
export const rights = ['none', 'read', 'write', 'manage', 'admin'] as const;
export type Right = (typeof rights)[number];

/** The rights that an invitation or a manager can give. */
export const givenRights = ['read', 'write', 'manage'] as const;
export type GivenRight = (typeof givenRights)[number];

export type Person = Pick<Principal, 'isAdmin' | 'name' | 'roles'>;
export type NameAndRoles = Pick<Person, 'name' | 'roles'>;

export interface Invitation {
  /** The SHA-256 of the secret, in hex digits. */
  readonly id: string;
  readonly right: GivenRight;
  /** The number of people who can still join by it. */
  readonly uses: number;
  /** In the form of ISO 8601. */
  readonly expires: string;
}

export interface ListedDatabase {
  readonly name: string;
  readonly template: string;
  readonly right: Right;
}

/**
 * Changes of rights. They run on the cluster's leader only, and check the rights of `by` themselves.
 * @throws TercetError `not_leader`, `forbidden`, `not_found`, `conflict`, `too_many_requests`, ...
 */
export interface RightChanges {
  /** Creates a database from the template that its name begins with. */
  create(database: string, by: Person): Promise<void>;
  delete(database: string, by: Person): Promise<void>;
  invite(
    database: string,
    by: Person,
    wish: Omit<Invitation, 'expires'> & { readonly days: number },
  ): Promise<Invitation>;
  withdraw(database: string, by: Person, id: string): Promise<void>;
  /** Returns the right that the person has afterwards. */
  join(database: string, by: Person, secret: string): Promise<Right>;
  setRight(
    database: string,
    by: Person,
    change: { readonly name: string; readonly right: GivenRight | 'none' },
  ): Promise<void>;
  /** Takes a name out of all shared databases. */
  leaveAll(name: string, by: Person): Promise<void>;
  /** Replaces the `_security` of any database, between its other changes. `next` checks the right, and gives undefined for no change. */
  changeSecurity(database: Database, next: (latest: SecurityObject) => SecurityObject | undefined): Promise<void>;
}

export interface SharingServices {
  readonly changes: RightChanges;
  /** The rules for the documents of `_templates`. */
  readonly templateHooks: DocumentHooks;
  /** The templates from which people can create databases. @throws TercetError while this node cannot read them */
  templateNames(): Promise<readonly string[]>;
  /** Undefined for a database that is not shared. */
  templateOf(database: string): string | undefined;
  /** Whether the name has a template, a maker and an id. */
  hasSharedForm(database: string): boolean;
  /** `{template}-{maker}-`, if the name begins with the name of a template. */
  prefixMeantBy(database: string, maker: string): string | undefined;
  /** Whether the database is shared, or its name has that form and a template that exists. */
  mayBeShared(database: string): boolean;
  /** Whether the name is that of a database which this person would create from a template. */
  isMadeBy(database: string, person: Person): boolean;
  /** The shared databases that name the person or one of the person's roles. Reads no other database. */
  databasesOf(person: NameAndRoles): readonly ListedDatabase[];
  /** False while this node cannot read the rights of some database, so that lists may lack it. */
  readonly knowsAll: boolean;
  /** Calls back when the person's databases or the templates have changed. The returned function stops that. */
  watch(person: Person, listener: () => void): () => void;
  /** The invitations that can be used now. */
  invitationsOf(database: Database): readonly Invitation[];
}
