/**
 * Defines the settings for one private database per user (CouchDB's `couch_peruser`), with flags and defaults. Node
 * options and the `_config` API are validated against them, and src/server/per-user reads the values in force.
 */

import { type ReplicationStrategyName, replicationStrategyNames } from './strategies.ts';

export interface PerUserDatabaseOptions {
  /** Gives each user of `_users` a private database. This option and the following ones are equal on all nodes. Default false. */
  readonly perUser?: boolean;
  /** The strategy of new databases of users. Default `single-leader`. */
  readonly perUserStrategy?: ReplicationStrategyName;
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
  readonly option: keyof PerUserDatabaseOptions;
  readonly flag: string;
  readonly defaultValue: string;
  readonly pattern: RegExp;
  /** The pattern in words. */
  readonly rule: string;
}

const off = { defaultValue: 'false', pattern: /^(?:true|false)$/, rule: 'true or false' };

export const perUserSettingDefinitions = {
  enable: { option: 'perUser', flag: '--per-user', ...off },
  delete_dbs: { option: 'perUserDelete', flag: '--per-user-delete', ...off },
  member_only: { option: 'perUserMemberOnly', flag: '--per-user-member-only', ...off },
  bytes_max: {
    option: 'perUserBytesMax',
    flag: '--per-user-bytes-max',
    defaultValue: '0',
    pattern: /^\d{1,15}$/,
    rule: 'a whole number of bytes, or 0 for any size',
  },
  database_prefix: {
    option: 'perUserPrefix',
    flag: '--per-user-prefix',
    defaultValue: 'userdb-',
    pattern: /^[a-z][a-z0-9_$()+/-]{0,99}$/,
    rule: 'a valid name of a database with at most 100 characters',
  },
  strategy: {
    option: 'perUserStrategy',
    flag: '--per-user-strategy',
    defaultValue: 'single-leader',
    pattern: new RegExp(`^(?:${replicationStrategyNames.join('|')})$`),
    rule: `one of ${replicationStrategyNames.join(', ')}`,
  },
} as const satisfies Record<string, Setting>;

export type PerUserConfigSection = Readonly<Record<keyof typeof perUserSettingDefinitions, string>>;

/**
 * The values in force. An option counts before a value that was written over HTTP. An admin can write the document of settings
 * past all checks, so an invalid value counts as none.
 */
export function resolvePerUserConfig(
  byOption: ReadonlyMap<string, string>,
  written: ReadonlyMap<string, string> | undefined,
): PerUserConfigSection {
  const values = Object.entries(perUserSettingDefinitions).map(([name, { pattern, defaultValue }]) => {
    const value = byOption.get(name) ?? written?.get(name) ?? defaultValue;
    return [name, pattern.test(value) ? value : defaultValue];
  });
  return Object.fromEntries(values);
}
