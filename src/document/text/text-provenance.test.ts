import { expect, it } from 'vitest';
import { snapshot } from 'yjs';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { Revision } from '../graph/revision.ts';
import { cloneYjsDoc, mergeYjsDocInto, yjsDocOfDocumentBody } from './shared-text.ts';
import { inferredEditKeysOf, recordInferredEdit, recordTextSourceRevisions } from './text-provenance.ts';
import { unionYjsSnapshots } from './yjs-snapshots.ts';

it('takes a deleted letter for an inferred edit, but not the join of two states that name the same source', () => {
  const doc = yjsDocOfDocumentBody({ text: 'tea' }, sha256Digest128);
  const other = cloneYjsDoc(doc);
  recordTextSourceRevisions(doc, ['2-a', '2-b'] as Revision[], sha256Digest128);
  recordTextSourceRevisions(other, ['2-a'] as Revision[], sha256Digest128);
  const known = unionYjsSnapshots([snapshot(doc), snapshot(other)]);
  mergeYjsDocInto(doc, other);
  recordInferredEdit(doc, known, sha256Digest128);
  expect(inferredEditKeysOf(doc).size).toBe(0);
  doc.getText('text').delete(0, 1);
  recordInferredEdit(doc, known, sha256Digest128);
  expect(inferredEditKeysOf(doc).size).toBe(1);
});
