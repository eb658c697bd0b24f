/** Builds and recognises the error for a stored value with a wrong checksum, for the stores and all their readers. */

import { failure, TercetError } from '../../core/errors/errors.ts';
import {
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseNumberOfKey,
  documentIdOfKey,
  parseRevisionKey,
  sequenceOrBucketOfStoreKey,
} from './keys.ts';

const nodeKeyDescriptions: Readonly<Record<string, string>> = {
  C: 'the list of databases',
  N: 'the list of databases',
  X: 'the list of databases',
  F: "the group's founders",
  G: "the record of the group's applied entries",
  K: "the age of the group's log",
  L: 'the list of earlier logs',
  R: "the group's log",
  S: 'the stage of this node, which is bootstrapping',
  T: 'a note about the removal of this node',
  U: 'a note about recent writes',
  Y: 'a note about a copy for a switch',
  Q: 'a note for a compaction',
  B: 'a note for a compaction',
  V: 'a note for a compaction',
  H: 'a hint for another replica',
};

export function damagedValueError(key: Uint8Array): TercetError {
  return failure(
    'damaged_data',
    `The value that the disk returns for ${describeStoreKey(key)} is not what was written.`,
  );
}

/** Describes a value for operators, for example `the document "a"`. */
export function describeStoreKey(key: Uint8Array): string {
  if (databaseNumberOfKey(key) === undefined) {
    return nodeKeyDescriptions[String.fromCharCode(key[0] ?? 0)] ?? 'an unknown key';
  }
  switch (databaseKeyKindOf(key)) {
    case databaseKeyKinds.head:
      return `the document ${JSON.stringify(documentIdOfKey(key))}`;
    case databaseKeyKinds.body: {
      const { id, revision } = parseRevisionKey(key);
      return `revision ${revision} of the document ${JSON.stringify(id)}`;
    }
    case databaseKeyKinds.local:
      return `the local document ${JSON.stringify(documentIdOfKey(key))}`;
    case databaseKeyKinds.sequence:
      return `change ${sequenceOrBucketOfStoreKey(key)}`;
    case databaseKeyKinds.blob:
    case databaseKeyKinds.chunk:
      return 'the content of an attachment';
    case databaseKeyKinds.settings:
      return 'the settings of a database';
    default:
      return "a database's own notes";
  }
}

/** The result of `read`; undefined when the disk lost the value. */
export function readUnlessDamaged<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    if (isDamagedDataError(error)) return undefined;
    throw error;
  }
}

export function isDamagedDataError(error: unknown): boolean {
  return error instanceof TercetError && error.code === 'damaged_data';
}
