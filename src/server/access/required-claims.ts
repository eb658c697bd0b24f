/**
 * The setting `claims` of an identity provider: the values that claims of its tokens must have, or must not have.
 * identity-providers.ts parses the setting, and jwt-claims.ts applies it to each new token.
 *
 *     { "/hd": ["acme.example"], "/is_anonymous": [false, null], "/firebase/sign_in_provider": { "not": ["anonymous"] } }
 *
 * `null` stands for an absent claim, and for an empty list. A claim that is a list has a value if one of its items is that value.
 */

import { isJsonObject } from '../../core/document/json/json-values.ts';

export interface ClaimCondition {
  readonly values: readonly unknown[];
  readonly isNegated: boolean;
}

/** OAuth writes the lists of these claims as one text with spaces. */
const scopePointers = ['/scope', '/scp'];

/** Undefined unless it is a list of values, or `{ not: list }`. An empty list would refuse everybody, or nobody. */
export function parseClaimCondition(given: unknown): ClaimCondition | undefined {
  const isNegated = isJsonObject(given) && Object.keys(given).length === 1;
  const values = isNegated ? given.not : given;
  const isValue = (value: unknown) => value === null || ['string', 'number', 'boolean'].includes(typeof value);
  return Array.isArray(values) && values.length > 0 && values.every(isValue) ? { values, isNegated } : undefined;
}

export function meetsClaimCondition(pointer: string, claim: unknown, { isNegated, values }: ClaimCondition): boolean {
  const isScope = typeof claim === 'string' && scopePointers.includes(pointer);
  const items = isScope ? (claim.match(/[^ ]+/g) ?? []) : [claim ?? []].flat();
  const isListed = (items.length === 0 ? [null] : items).some((item) => values.includes(item));
  return isListed !== isNegated;
}
