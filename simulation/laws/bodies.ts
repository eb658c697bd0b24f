/** The members of the oracles as the body of a revision, and back. */

import { canonicalDocumentBodyOf } from '../../src/sdk/device/core/edits.ts';
import type { FieldValues } from './oracles.ts';

export function writeMembers(members: FieldValues): string {
  const document: Record<string, unknown> = {};
  for (const [path, value] of Object.entries(members)) {
    const [name = '', inner] = path.split('.');
    if (inner === undefined) document[name] = value;
    else document[name] = { ...(document[name] as object), ...(value !== undefined && { [inner]: value }) };
  }
  return canonicalDocumentBodyOf(document);
}

export function readMembers(body: string): FieldValues {
  const members: Record<string, number | undefined> = {};
  for (const [name, value] of Object.entries<number | FieldValues>(JSON.parse(body))) {
    if (typeof value === 'number') members[name] = value;
    // An object without members is written again as such.
    else for (const [inner, each] of Object.entries({ one: undefined, ...value })) members[`${name}.${inner}`] = each;
  }
  return members;
}
