/** Compares the replication settings of a database with those of a config file, and chooses the request that makes them equal. */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { requestParameterReaderOfJson } from '../../server/http/input/parameter-source.ts';
import {
  parseReplicationSettings,
  rejectUnknownReplicationSettings,
  strategyAndResolverToJson,
} from '../../server/http/input/replication-parameters.ts';
import { describeDifferences } from './differences.ts';

export interface ReplicationChange {
  /** For `PUT /{db}/_replication`. */
  readonly body: JsonObject;
  /** Empty if the database needs no request. */
  readonly differences: readonly string[];
  readonly isSwitch: boolean;
}

/** The settings that `GET /{db}/_replication` leaves out. */
const unnamed = { resolver: 'keep', fields: null };

/** Adds the defaults, so that a setting that leaves the file leaves the database too. @throws TercetError `bad_request` */
export function completeReplication(declared: JsonObject): JsonObject {
  const defaults = { nodes: Number.MAX_SAFE_INTEGER, defaultStrategy: 'single-leader' } as const;
  const { choice, fields, resolver } = parseReplicationSettings(requestParameterReaderOfJson(declared), defaults);
  rejectUnknownReplicationSettings(declared, choice);
  return { ...unnamed, ...strategyAndResolverToJson(choice, resolver ?? 'keep', fields) };
}

export function needsSwitch(declared: JsonObject, present: JsonObject): boolean {
  return declared.strategy !== present.strategy || (declared.n ?? present.n) !== present.n;
}

/**
 * Only a switch names `strategy` and `n`. So no other request can begin one, also if somebody has switched the database meanwhile.
 * A database that may not switch still gets the rules for its fields, because its edits would otherwise be lost.
 */
export function chooseReplicationChange(
  declared: JsonObject,
  present: JsonObject,
  maySwitch: boolean,
): ReplicationChange {
  const changeTo = (body: JsonObject, isSwitch = false) => {
    const former = Object.keys(body).map((name) => [name, { ...unnamed, ...present }[name]]);
    return { body, isSwitch, differences: describeDifferences(Object.fromEntries(former), body) };
  };
  if (needsSwitch(declared, present))
    return maySwitch ? changeTo({ fields: null, ...declared }, true) : changeTo({ fields: declared.fields ?? null });
  const {
    n: _n,
    strategy: _strategy,
    ...settings
  } = completeReplication({
    ...(present.n !== undefined && { n: present.n }),
    ...declared,
  });
  return changeTo(settings);
}
