/** The cases in which a damaged document is replaced, waits, is forgotten or is given up. */

import { expect, test } from 'vitest';
import { replicatedRevision } from '../../../../test/support/memory-database.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { decideDocumentRepair } from './document-repair.ts';
import type { DamagedDocument, PeerDocumentCopies } from './replica-repairer.ts';

const [a, b, c] = ['aa', 'bb', 'cc'].map((text) => text.repeat(16)) as [string, string, string];

function damaged(leaves: readonly string[] | undefined, isEntirelyLost = true): DamagedDocument {
  return { id: 'one', leaves: leaves as readonly RevisionId[] | undefined, isEntirelyLost, isGivenUp: false };
}

function copies(more: Partial<PeerDocumentCopies> = {}): PeerDocumentCopies {
  return { revisions: new Map(), forgotten: new Map(), silent: [], ...more };
}

/** Another node made `2-b` from `1-a`. */
const revisions = new Map([['one', [replicatedRevision('one', 2, [b, a])]]]);
const silent = ['n2'];

test('a copy that knows all leaves takes the place at once, whoever is silent', () => {
  expect(decideDocumentRepair(damaged([`2-${b}`]), copies({ revisions, silent })).kind).toBe('repair');
  expect(decideDocumentRepair(damaged([`1-${a}`]), copies({ revisions, silent })).kind).toBe('repair');
});

test('a leaf that no copy knows may be at whoever is silent', () => {
  expect(decideDocumentRepair(damaged([`2-${c}`]), copies({ revisions, silent })).kind).toBe('wait');
  expect(decideDocumentRepair(damaged([`2-${c}`]), copies({ revisions })).kind).toBe('repair');
});

test('where nobody knows what the leaves were, everybody is heard first', () => {
  expect(decideDocumentRepair(damaged(undefined), copies({ revisions, silent })).kind).toBe('wait');
  expect(decideDocumentRepair(damaged(undefined), copies({ revisions })).kind).toBe('repair');
});

test('a document that nobody has is given up, but not while somebody is silent', () => {
  expect(decideDocumentRepair(damaged([`2-${b}`]), copies({ silent })).kind).toBe('wait');
  expect(decideDocumentRepair(damaged([`2-${b}`]), copies()).kind).toBe('give_up');
});

test('a lost leaf beside readable ones is given up where no copy has it', () => {
  expect(decideDocumentRepair(damaged([`2-${c}`], false), copies({ revisions })).kind).toBe('give_up');
});

test('a document that the others have forgotten as deleted is forgotten', () => {
  const forgotten = new Map([['one', [`3-${c}` as RevisionId]]]);
  expect(decideDocumentRepair(damaged([`2-${b}`]), copies({ forgotten })).kind).toBe('forget');
  expect(decideDocumentRepair(damaged([`2-${b}`]), copies({ forgotten, silent })).kind).toBe('wait');
});
