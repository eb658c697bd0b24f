/** The law: whatever fails, the tombstone of a side arrives if and only if its merge does, and not before it. */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { FailedRevisions, groupWithTombstonesLast } from '../../storage/database/admission/ends-of-sides.ts';
import { fetchLackingRevisions } from './copy-revisions.ts';
import { type ReplicationDocumentRetryContext, writeDocumentsWithRetries } from './document-retries.ts';
import type { RevisionInTransit } from './replication-endpoint.ts';
import { ReplicationWriteFailureCollector } from './write-result-collector.ts';

const [merge, oldSide, deletion] = ['4-a', '2-b', '5-c'];
const largeBody = new Uint8Array(8_000_000);

// The target always refuses the unrelated revisions.
it.each([
  { kind: 'end', end: `4-${'0'.repeat(32)}`, unrelated: [oldSide, deletion] },
  { kind: 'deletion', end: '9-d', unrelated: [deletion] },
])('copies the $kind of a side after its merge, and counts each revision once', async ({ end, unrelated }) => {
  const faults = fc.array(fc.constantFrom('fail', 'fail', 'fail', 'refuse', undefined), { maxLength: 5 });
  const order = fc.shuffledSubarray([merge, end, ...unrelated], { minLength: unrelated.length + 2 });
  const property = fc.property(order, faults, faults, fc.boolean(), async (revisions, ofReads, ofWrites, isLarge) => {
    const [reads, writes] = [ofReads.values(), ofWrites.values()];
    const [stored, skipped]: [string[], string[]] = [[], []];
    const body = isLarge ? largeBody : new Uint8Array();
    const newContext = (): ReplicationDocumentRetryContext => ({
      source: {
        async *fetchDocuments(wanted) {
          for (const revision of wanted.get('a')!) {
            const document = {
              id: 'a',
              revision,
              deleted: [end, deletion].includes(revision),
              body,
            } as RevisionInTransit;
            const results = new ReplicationWriteFailureCollector();
            const fault = revision === merge && reads.next().value;
            if (fault) results[fault](document, 'No.');
            yield { ...results.report(1), documents: fault ? [] : [document] };
          }
        },
      },
      target: {
        async writeDocuments(documents) {
          const results = new ReplicationWriteFailureCollector();
          for (const document of groupWithTombstonesLast(documents).flat()) {
            const { revision } = document;
            const fault = revision === merge ? writes.next().value : revision !== end && 'refuse';
            if (fault) results[fault](document, 'No.');
            else if (!results.holdsBack(document)) stored.push(revision);
          }
          return results.report(documents.length);
        },
      },
      clock: systemClock,
      pauses: { firstMs: 0, maxMs: 0 },
      onRefused: ({ revision }) => void skipped.push(revision),
      skipReasons: new FailedRevisions(),
      signal: new AbortController().signal,
    });
    const { documents, documentsWritten } = await fetchLackingRevisions(new Map([['a', revisions]]), newContext());
    const { written } = await writeDocumentsWithRetries(documents, newContext());
    expect(stored).toEqual(skipped.includes(merge) ? [] : [merge, end]);
    expect([documentsWritten + written, [...stored, ...skipped].sort()]).toEqual([stored.length, revisions.toSorted()]);
  });
  await fc.assert(property, { numRuns: 300 });
});
