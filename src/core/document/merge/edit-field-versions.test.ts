import { expect, it } from 'vitest';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { DigestFunction, RevisionId } from '../graph/revision.ts';
import { computeEditFieldVersions, FieldWriteIdAllocator } from './edit-field-versions.ts';
import { initialFieldVersions, splitFieldWriteId } from './field-versions.ts';

const name = 'n'.repeat(20_000);
const fields = Array.from({ length: 100 }, (_, at) => `f${at}`);
const documentWith = (value: number) => ({ [name]: Object.fromEntries(fields.map((each) => [each, value])) });

/** The version vectors after one process has written all fields so many times. */
function afterEdits(count: number, digest: DigestFunction) {
  const author = { digest, runs: new FieldWriteIdAllocator('writer') };
  let vector = initialFieldVersions('1-a' as RevisionId, digest);
  for (let edit = 1; edit <= count; edit++) {
    const parent = { value: documentWith(edit - 1), vector, descendsFrom: () => false };
    vector = computeEditFieldVersions([parent], `${edit + 1}-a` as RevisionId, documentWith(edit), author);
  }
  return vector.members![name]!.members!;
}

it('does not hash the long name of an object again for each of its fields', () => {
  let hashedBytes = 0;
  afterEdits(1, (bytes) => {
    hashedBytes += bytes.length;
    return sha256Digest128(bytes);
  });
  expect(hashedBytes).toBeLessThan(3 * JSON.stringify(documentWith(1)).length);
});

it('keeps one run for each field of an object with a long name', () => {
  const runsAfter = (count: number) =>
    Object.values(afterEdits(count, sha256Digest128)).map(({ heads }) => splitFieldWriteId(heads[0]!)[1]);
  expect(new Set(runsAfter(1)).size).toBe(fields.length);
  expect(runsAfter(3)).toEqual(runsAfter(1));
});
