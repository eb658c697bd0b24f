/** Parses `upgrades`, by which a client tells what its app's `upgrade` does to each document of a write. */

import { isJsonObject } from '../../core/document/json/json-values.ts';
import {
  type ClaimedUpgrade,
  claimedFieldsMax,
  claimedPathLengthMax,
} from '../../core/document/merge/claimed-upgrade.ts';
import { failure } from '../../core/errors/errors.ts';

/**
 * @param upgrades the list of a request, if it has one
 * @param index the position of the document
 * @throws TercetError `bad_request`
 */
export function parseClaimedUpgrade(upgrades: unknown, index = 0): ClaimedUpgrade | undefined {
  if (upgrades === undefined) return undefined;
  if (!Array.isArray(upgrades)) throw malformedError('is a list, with an object or null for each document');
  const claim: unknown = upgrades[index] ?? undefined;
  if (claim === undefined) return undefined;
  if (!isJsonObject(claim)) throw malformedError('has an object or null for each document');
  const moved = listOf(claim.moved).map((entry) => {
    const { from, rename = false, to } = isJsonObject(entry) ? entry : { from: entry, rename: false, to: undefined };
    if (typeof to !== 'string' || typeof rename !== 'boolean')
      throw malformedError('lists in `moved` entries like {"from": ["name"], "to": "title", "rename": true}');
    return { from: pathOf(from), to: nameOf(to), isRename: rename };
  });
  return { moved, applied: listOf(claim.applied).map(nameOf), replaced: listOf(claim.replaced).map(pathOf) };
}

function listOf(value: unknown = []): readonly unknown[] {
  if (Array.isArray(value) && value.length <= claimedFieldsMax) return value;
  throw malformedError(`has lists of up to ${claimedFieldsMax} fields in \`moved\`, \`applied\` and \`replaced\``);
}

function pathOf(value: unknown): readonly string[] {
  const names: unknown[] = Array.isArray(value) && value.length <= claimedPathLengthMax ? value : [];
  if (names.every((name) => typeof name === 'string') && names[0]?.startsWith('_') === false) return names;
  throw malformedError(
    `names a field by a list of 1 to ${claimedPathLengthMax} names, the first without a leading underscore`,
  );
}

function nameOf(value: unknown): string {
  if (typeof value === 'string' && !value.startsWith('_')) return value;
  throw malformedError('has in `to` and `applied` the names of fields, without a leading underscore');
}

function malformedError(rule: string) {
  return failure('bad_request', `\`upgrades\` ${rule}.`);
}
