/** The public types for databases that users share (rights, invitations), in the client library and the device. */

import type { Call } from './client-types.ts';

/** Each right includes those before it. Managers invite, change rights, and delete the database. */
export type Right = 'read' | 'write' | 'manage';

/** Only a database's `_security` makes somebody its `admin`. */
export type HeldRight = Right | 'admin';

export interface SharedDatabase {
  readonly name: string;
  readonly template: string;
  /** `none` only on a device: the person has lost the database, and it still has edits in `sync.refused`. */
  readonly right: HeldRight | 'none';
  /** The text that a manager has given with `setTitle`. */
  readonly title?: string;
  /** Only on a device: the nodes have not created it yet. */
  readonly isPending?: true;
}

export interface InviteOptions extends Call {
  /** Default `write`. */
  readonly right?: Right;
  /** How long the code works. Default 7, at most 30. */
  readonly days?: number;
  /** How many people may join with the code. Default 1. */
  readonly uses?: number;
}

export interface Invitation {
  readonly id: string;
  readonly right: Right;
  /** The uses that are left. */
  readonly uses: number;
  /** A time in ISO 8601. */
  readonly expires: string;
}

export interface NewInvitation extends Invitation {
  /** The secret for `join`. Nobody can show it again. In a link it belongs behind the `#`, which browsers do not send. */
  readonly code: string;
}

export interface People {
  readonly people: readonly { readonly name: string; readonly right: HeldRight }[];
  readonly roles: readonly { readonly role: string; readonly right: HeldRight }[];
  /** Only managers see the open invitations. */
  readonly invitations?: readonly Invitation[];
}
