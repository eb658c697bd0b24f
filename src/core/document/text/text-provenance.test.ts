import { expect, it } from 'vitest';
import { snapshot } from 'yjs';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { RevisionId } from '../graph/revision.ts';
import { cloneYjsDoc, mergeYjsDocInto, yjsDocOfDocumentBody } from './shared-text.ts';
import { inferredTextEditKeysOf, recordInferredTextEdit, recordRevisionsMergedIntoText } from './text-provenance.ts';
import { unionYjsSnapshots } from './yjs-snapshots.ts';

it('takes a deleted letter for an inferred edit, but not the join of two states that name the same source', () => {
  const doc = yjsDocOfDocumentBody({ text: 'tea' }, sha256Digest128);
  const other = cloneYjsDoc(doc);
  recordRevisionsMergedIntoText(doc, ['2-a', '2-b'] as RevisionId[], sha256Digest128);
  recordRevisionsMergedIntoText(other, ['2-a'] as RevisionId[], sha256Digest128);
  const known = unionYjsSnapshots([snapshot(doc), snapshot(other)]);
  mergeYjsDocInto(doc, other);
  recordInferredTextEdit(doc, known, sha256Digest128);
  expect(inferredTextEditKeysOf(doc).size).toBe(0);
  doc.getText('text').delete(0, 1);
  recordInferredTextEdit(doc, known, sha256Digest128);
  expect(inferredTextEditKeysOf(doc).size).toBe(1);
});
