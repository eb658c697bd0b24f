import { expect, test } from 'vitest';
import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import { checkBounds, checkEquality, checkMajorities, checkSequences, checkWrites } from './checkers.ts';
import { applyCommand, emptyContent, type SimulatedReplicaContent, type ToldRevision } from './content.ts';
import type { RegionsRecord } from './history.ts';

function made(revision: string, parent?: string, deleted = false): ToldRevision {
  const [generation, digest = ''] = revision.split('-');
  const ids = parent === undefined ? [digest] : [digest, parent.split('-')[1]!];
  const body = new TextEncoder().encode('{}');
  return {
    id: 'd1',
    revision: revision as RevisionId,
    path: { start: Number(generation), ids },
    deleted,
    body,
  };
}

function contentOf(...revisions: readonly ToldRevision[]): SimulatedReplicaContent {
  return revisions.reduce((content, one) => applyCommand(content, { revisions: [one], checkpoints: [] }), emptyContent);
}

const whole = contentOf(made('1-a'), made('2-b', '1-a', true));
const late = contentOf(made('1-a'));
const record: RegionsRecord = {
  place: 'a',
  id: 'd1',
  base: '1-a' as RevisionId,
  deleted: true,
  revision: '2-b' as RevisionId,
  durableOn: ['a1', 'a2'],
  at: 1,
};

function evidence(contents: Readonly<Record<string, SimulatedReplicaContent>>, records = [record]) {
  const nodes = Object.entries(contents).map(([name, content]) => ({
    name,
    content,
    region: name.slice(0, 1),
  }));
  return { records, nodes, phones: [] };
}

const checkersOf = (violations: readonly { readonly checker: string }[]) => violations.map(({ checker }) => checker);

test('equal nodes with every write break no promise', () => {
  const fine = evidence({ a1: whole, a2: whole, a3: whole, b1: whole });
  const checks = [checkWrites, checkMajorities, checkSequences, checkEquality];
  expect(checks.flatMap((check) => check(fine))).toEqual([]);
  expect(checkBounds(fine, { isCalm: true })).toEqual([]);
});

test('a deletion that is missing in one region is lost, and the regions differ', () => {
  const lost = evidence({ a1: whole, b1: late });
  expect(checkersOf(checkWrites(lost))).toEqual(['durability']);
  expect(checkersOf(checkEquality(lost))).toEqual(['convergence']);
});

test('a deletion that is shown as a document is lost', () => {
  const revived = contentOf(made('1-a'), made('2-b', '1-a'));
  expect(checkersOf(checkWrites(evidence({ a1: revived })))).toEqual(['deletions']);
});

test('a replaced revision that is still shown is a violation', () => {
  const beside = contentOf(made('1-a'), made('2-b', '1-c', true));
  expect(checkWrites(evidence({ a1: beside }))).toMatchObject([
    { message: expect.stringContaining('still shows 1-a') },
  ]);
});

test('the nodes of another region do not count for a majority', () => {
  const foreign = { ...record, durableOn: ['a1', 'b1', 'b2'] };
  expect(checkersOf(checkMajorities(evidence({ a1: whole, a2: whole, b1: whole }, [foreign])))).toEqual(['majority']);
});

test('nodes of one region with other sequences are a violation, nodes of two regions are not', () => {
  const other = contentOf(made('2-b', '1-a', true));
  expect(checkSequences(evidence({ a1: whole, b1: other }))).toEqual([]);
  expect(checkersOf(checkSequences(evidence({ a1: whole, a2: other })))).toEqual(['sequences']);
});

test('revisions without end, or many more than edits, are a violation', () => {
  expect(checkersOf(checkBounds(evidence({ a1: whole }), { isCalm: false }))).toEqual(['bounds']);
  expect(checkersOf(checkBounds(evidence({ a1: whole }, []), { isCalm: true }))).toEqual(['bounds']);
});
