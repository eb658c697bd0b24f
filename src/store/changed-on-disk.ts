/** The error for a value that the disk changed, and a description in words of the value that belongs to a key. */

import { failure, TercetError } from '../errors/errors.ts';
import { bodyKeyParts, keyKinds, kindOf, numberOf, textOf } from './keys.ts';

const database = 0x44;
const prefixBytes = 6;

const ofNode: Readonly<Record<string, string>> = {
  C: 'the list of databases',
  N: 'the list of databases',
  X: 'the list of databases',
  F: "the group's founders",
  G: "the record of the group's applied entries",
  L: 'the list of earlier logs',
  R: "the group's log",
  S: 'the stage of this node, which is bootstrapping',
  U: 'a note about recent writes',
  Y: 'a note about a copy for a switch',
  H: 'a hint for another replica',
};

export function changedOnDisk(key: Uint8Array): TercetError {
  return failure('damaged_data', `The value that the disk returns for ${whatIsAt(key)} is not what was written.`);
}

/** Describes a value for operators, for example `the document "a"`. */
export function whatIsAt(key: Uint8Array): string {
  if (key[0] !== database || key.length < prefixBytes) {
    return ofNode[String.fromCharCode(key[0] ?? 0)] ?? 'an unknown key';
  }
  switch (kindOf(key)) {
    case keyKinds.head:
      return `the document ${JSON.stringify(textOf(key))}`;
    case keyKinds.body: {
      const { id, revision } = bodyKeyParts(key);
      return `revision ${revision} of the document ${JSON.stringify(id)}`;
    }
    case keyKinds.local:
      return `the local document ${JSON.stringify(textOf(key))}`;
    case keyKinds.sequence:
      return `change ${numberOf(key)}`;
    case keyKinds.blob:
    case keyKinds.chunk:
      return 'the content of an attachment';
    case keyKinds.settings:
      return 'the settings of a database';
    default:
      return "a database's own notes";
  }
}

/** The result of `read`; undefined when the disk lost the value. */
export function unlessLost<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    if (isLost(error)) return undefined;
    throw error;
  }
}

export function isLost(error: unknown): boolean {
  return error instanceof TercetError && error.code === 'damaged_data';
}
