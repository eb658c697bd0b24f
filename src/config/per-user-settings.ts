/** The settings of databases for users: CouchDB's section `couch_peruser`, and the options of a node that fix its values. */

import { type StrategyName, strategyNames } from './strategies.ts';

export interface PerUserOptions {
  /** Gives each user of `_users` a private database. This option and the following ones are equal on all nodes. Default false. */
  readonly perUser?: boolean;
  /** The strategy of new databases of users. Default `single-leader`. */
  readonly perUserStrategy?: StrategyName;
  /** The start of their names. Default `userdb-`. */
  readonly perUserPrefix?: string;
  /** Deletes the database of a deleted user. Default false. */
  readonly perUserDelete?: boolean;
  /** Makes the user a member of the database and no admin: no design documents, no settings. Recommended. Default false. */
  readonly perUserMemberOnly?: boolean;
  /** The size of each user's database in bytes, with its indexes. Recommended. Default 0: any size. */
  readonly perUserBytesMax?: number;
}

interface Setting {
  readonly option: keyof PerUserOptions;
  readonly flag: string;
  readonly standard: string;
  readonly pattern: RegExp;
  /** The pattern in words. */
  readonly rule: string;
}

const off = { standard: 'false', pattern: /^(?:true|false)$/, rule: 'true or false' };

export const perUserSettings = {
  enable: { option: 'perUser', flag: '--per-user', ...off },
  delete_dbs: { option: 'perUserDelete', flag: '--per-user-delete', ...off },
  member_only: { option: 'perUserMemberOnly', flag: '--per-user-member-only', ...off },
  bytes_max: {
    option: 'perUserBytesMax',
    flag: '--per-user-bytes-max',
    standard: '0',
    pattern: /^\d{1,15}$/,
    rule: 'a whole number of bytes, or 0 for any size',
  },
  database_prefix: {
    option: 'perUserPrefix',
    flag: '--per-user-prefix',
    standard: 'userdb-',
    pattern: /^[a-z][a-z0-9_$()+/-]{0,99}$/,
    rule: 'a valid name of a database with at most 100 characters',
  },
  strategy: {
    option: 'perUserStrategy',
    flag: '--per-user-strategy',
    standard: 'single-leader',
    pattern: new RegExp(`^(?:${strategyNames.join('|')})$`),
    rule: `one of ${strategyNames.join(', ')}`,
  },
} as const satisfies Record<string, Setting>;

export type PerUserSection = Readonly<Record<keyof typeof perUserSettings, string>>;

/**
 * The values in force. An option counts before a value that was written over HTTP. An admin can write the document of settings
 * past all checks, so an invalid value counts as none.
 */
export function perUserSection(
  byOption: ReadonlyMap<string, string>,
  written: ReadonlyMap<string, string> | undefined,
): PerUserSection {
  const values = Object.entries(perUserSettings).map(([name, { pattern, standard }]) => {
    const value = byOption.get(name) ?? written?.get(name) ?? standard;
    return [name, pattern.test(value) ? value : standard];
  });
  return Object.fromEntries(values);
}
