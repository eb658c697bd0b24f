/**
 * Builds and parses the id of a Raft member, for the group's code and for all that show or address members. The id has the name
 * of the node, and the disk that holds its vote and log.
 *
 *     n1#0a1b2c3d
 *
 * A wiped disk gets another uuid. So a node that comes back under the same name cannot vote as the member that it was.
 */

import { assert } from '../../../core/errors/errors.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';

/** Hex digits of the disk's uuid that are part of an id. */
export const diskIdHexDigits = 8;

const pattern = /^[\w.-]{1,63}#[0-9a-f]{8}$/;

export function buildNodeId(name: string, diskUuid: string): NodeId {
  const id = `${name}#${diskUuid.replaceAll('-', '').slice(0, diskIdHexDigits).toLowerCase()}`;
  assert(isNodeId(id), `${id} is a name and a disk`);
  return id;
}

export function isNodeId(value: unknown): value is NodeId {
  return typeof value === 'string' && pattern.test(value);
}

export function nodeNameOfNodeId(id: NodeId): string {
  return id.slice(0, -diskIdHexDigits - 1);
}

/** @param id a {@link NodeId}, also as a status shows it */
export function diskIdOfNodeId(id: string): string {
  return id.slice(-diskIdHexDigits);
}

/** The form in options: `http://HOST:PORT` without a slash at the end. The transport throws for any other URL. */
export function isPeerUrl(value: unknown): value is string {
  return typeof value === 'string' && /^https?:\/\/[^/\s]+$/.test(value) && URL.canParse(value);
}
