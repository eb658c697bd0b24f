/** The interface by which HTTP finds and awaits the private database of each user; src/server/per-user implements it. */

import type { PerUserConfigSection } from '../../core/config/per-user-settings.ts';
import type { Principal } from './node-services.ts';

export interface PerUserDatabaseServices {
  /** The values of `couch_peruser` that options of this node fix. */
  readonly byOption: ReadonlyMap<string, string>;
  section(): PerUserConfigSection;
  /** Whether users get databases, and these have a size. */
  haveSize(): boolean;
  /** The user whose private database has this name. Undefined for other names, and while users get no databases. */
  ownerOf(database: string): string | undefined;
  /** Whether a database has the name that the database of this user would have. */
  existsFor(user: string): boolean;
  /**
   * Lets a request of a new user, or of an admin, wait until this node has that user's database with its access rights. The person of
   * an identity provider gets the database through this very request.
   * Undefined: there is nothing to wait for.
   * @param changesCatalog whether the request deletes the database or changes its settings
   * @throws TercetError `service_unavailable`, or the reason why the database cannot be created
   */
  whenReady(
    database: string,
    requester: Pick<Principal, 'by' | 'isAdmin' | 'name'>,
    changesCatalog: boolean,
  ): Promise<void> | undefined;
}
