/**
 * The settings of one database (security object, revision limit, conflict rule), with their defaults and their stored
 * JSON record. `Database` reads the record, and the write paths change it.
 */

import { limits } from '../../core/config/config.ts';
import { parseLosslessJson, stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import type { ConflictResolverName } from '../../core/document/merge/conflict-resolution.ts';
import type { FieldRules } from '../../core/document/merge/field-rules.ts';
import { failure } from '../../core/errors/errors.ts';
import type { ReplicationStrategyChoice, SecurityObject } from './model.ts';

export interface DatabaseSettings {
  readonly security: SecurityObject;
  /** The number of generations that each leaf keeps of its ancestors. */
  readonly revisionsLimit: number;
  readonly purgedInfosLimit: number;
  /** Counts the requested compactions. As a setting, a request reaches every replica after all earlier writes. */
  readonly compactions?: number | undefined;
  /** The rule for conflicts in a multi-leader database. Absent: conflicts are kept. */
  readonly resolver?: Exclude<ConflictResolverSetting, 'text'> | undefined;
  /** Makes the rule `merge` the rule `text`. Disks and logs have that rule in this form. */
  readonly mergesText?: boolean | undefined;
  /**
   * Rules make the resolver `merge` or `text`, whatever `resolver` or the settings of a leaderless database say. Those say `keep`
   * and `siblings`, so that a node before 0.5.0 leaves the conflicts alone: its `merge` would make one vote of two.
   */
  readonly fields?: FieldRules | null | undefined;
}

/** `keep` leaves conflicts to people; the others are rules that resolve them. */
export type ConflictResolverSetting = 'keep' | ConflictResolverName;

/** What a request or a template asks for. */
export interface RequestedReplication {
  readonly choice: ReplicationStrategyChoice;
  /** Undefined: the request does not say, or `choice` has the resolver of a leaderless database. */
  readonly resolver: ConflictResolverSetting | undefined;
  /** Null removes the present rules. Undefined: the database has none, and gets none. */
  readonly fields: FieldRules | null | undefined;
}

export function conflictResolverOfSettings({
  fields,
  mergesText,
  resolver = 'keep',
}: DatabaseSettings): ConflictResolverSetting {
  if (!fields && resolver !== 'merge') return resolver;
  return mergesText === true ? 'text' : 'merge';
}

/** @param fields null removes the rules, and undefined leaves them */
export function databaseSettingsFromResolver(
  resolver: ConflictResolverSetting,
  fields?: FieldRules | null,
): Partial<DatabaseSettings> {
  const mergesText = resolver === 'text';
  if (fields) return { resolver: 'keep', mergesText, fields };
  return { resolver: mergesText ? 'merge' : resolver, mergesText, ...(fields === null && { fields }) };
}

/** @throws TercetError `bad_request` */
export function requireResolverTakesFieldRules(resolver: string): asserts resolver is 'merge' | 'text' {
  if (resolver === 'merge' || resolver === 'text') return;
  throw failure(
    'bad_request',
    `The resolver ${resolver} cannot have \`fields\`. Choose merge, or set \`fields\` to null.`,
  );
}

const admins = { names: [], roles: ['_admin'] };

export const adminsOnlySecurity: SecurityObject = { admins, members: admins };

/** Only admins may use a new database, as in CouchDB 3. */
export const defaultDatabaseSettings: DatabaseSettings = {
  security: adminsOnlySecurity,
  revisionsLimit: limits.revisionsLimitDefault,
  purgedInfosLimit: 1_000,
};

export function decodeDatabaseSettings(record: Uint8Array | undefined): DatabaseSettings {
  if (record === undefined) return defaultDatabaseSettings;
  const stored = parseLosslessJson(record) as Partial<DatabaseSettings>;
  const { security = defaultDatabaseSettings.security } = stored;
  return { ...defaultDatabaseSettings, ...stored, security: withReaders(security) };
}

/** Records of earlier releases can have the members under the old name `readers`, beside an empty group `members`. */
function withReaders({ readers, ...security }: SecurityObject & { readonly readers?: unknown }): SecurityObject {
  const { names, roles } = security.members;
  if (names.length > 0 || roles.length > 0 || typeof readers !== 'object' || readers === null) return security;
  const listOf = (name: 'names' | 'roles') => {
    const list = (readers as Readonly<Record<string, unknown>>)[name];
    return Array.isArray(list) ? list.map(String) : [];
  };
  return { ...security, members: { ...security.members, names: listOf('names'), roles: listOf('roles') } };
}

export function encodeDatabaseSettings(settings: DatabaseSettings): Uint8Array {
  return Buffer.from(stringifyLosslessJson(settings));
}
