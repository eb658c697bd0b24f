import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { generationOf, type RevisionId } from '../document/graph/revision.ts';
import {
  addRevision,
  emptyRevisionGraph,
  type RevisionGraph,
  unionRevisionGraphs,
} from '../document/graph/revision-graph.ts';
import { sha256Digest128 as digest } from '../runtime/digest.ts';
import { computeTextDelta } from './compute-text-delta.ts';
import { decodeDocumentDelta, encodeDocumentDelta } from './document-delta.ts';
import { decodeRevisionDelta, encodeRevisionDelta } from './revision-delta.ts';
import { buildSyncedDocument, formatRevisionHistory, parseRevisionHistory } from './synced-document.ts';
import { applyTextDelta } from './text-delta.ts';

const rev = '1-a' as RevisionId;
const hashOf = (seed: unknown) => digest(Buffer.from(String(seed)));
const noise = (seed: unknown, pieces: number) => Array.from({ length: pieces }, (_, at) => hashOf([seed, at])).join('');
const overTheLine = <Value>(value: Value): Value => JSON.parse(JSON.stringify(value));

const piece = fc.constantFrom(
  'a',
  '"',
  '\0',
  '😀',
  '😁',
  '𐘀',
  '우',
  '😀'.repeat(60),
  'a'.repeat(1_100),
  noise(1, 1),
  noise(2, 4),
  noise(3, 40),
);
const text = fc.array(piece, { maxLength: 20, size: 'max' }).map((all) => all.join(''));

describe('a delta of texts', () => {
  it('leads from any text to any other one, and splits no character', async () => {
    const property = fc.property(text, text, (base, next) => {
      const delta = computeTextDelta(base, next);
      expect(applyTextDelta(base, delta)).toBe(next);
      expect(delta.filter((step) => typeof step === 'string' && !step.isWellFormed())).toEqual([]);
    });
    await fc.assert(property, { numRuns: 500 });
  });

  it('grows with the edits, and not with a list of similar records', async () => {
    const record = (number: number) => ({
      done: false,
      labels: ['home', 'soon'],
      title: `Card ${number}`,
      type: 'card',
    });
    const records = Array.from({ length: 1_000 }, (_, number) => record(number));
    const edit = fc.record({ at: fc.nat(990), removed: fc.nat(3), added: fc.nat(2) });
    const property = fc.property(fc.array(edit, { minLength: 1, maxLength: 4 }), (edits) => {
      const edited = edits.reduce(
        (list, { added, at, removed }) => list.toSpliced(at, removed, ...Array(added).fill(record(-at))),
        records,
      );
      const delta = computeTextDelta(JSON.stringify([records, 1]), JSON.stringify([edited, 2]));
      expect(JSON.stringify(delta).length).toBeLessThan(20 + 250 * edits.length);
    });
    await fc.assert(property, { numRuns: 100 });
  });
});

describe('a delta of a revision', () => {
  const state = fc.oneof(
    text,
    text.map((each) => Buffer.from(each).toString('base64')),
  );
  const content = fc.record(
    {
      body: fc.record({ text, yjs: state }, { requiredKeys: ['text'] }).map((body) => JSON.stringify(body)),
      marks: text,
    },
    { requiredKeys: ['body'] },
  );

  it('gives the content from its base, and from another base the content or nothing', async () => {
    const property = fc.property(content, content, content, (base, next, other) => {
      const delta = encodeRevisionDelta({ ...base, rev }, next, digest);
      fc.pre(delta !== undefined);
      expect(decodeRevisionDelta(base, overTheLine(delta), digest)).toEqual(next);
      expect(decodeRevisionDelta(other, overTheLine(delta), digest) ?? next).toEqual(next);
    });
    await fc.assert(property, { numRuns: 200 });
  });

  it('is short for one more byte in the state of a shared text', () => {
    const bodyOf = (bytes: string) => JSON.stringify({ text: 'Hello', yjs: btoa(bytes) });
    const [head, tail] = [noise(1, 500), noise(2, 500)];
    const delta = encodeRevisionDelta({ rev, body: bodyOf(head + tail) }, { body: bodyOf(`${head}ÿ${tail}`) }, digest);
    expect(delta).toMatchObject({ body: [], yjs: [16_000, '/w=='] });
  });
});

describe('a delta of a document', () => {
  const write = fc.record({
    parent: fc.nat(),
    deleted: fc.nat(5).map((n) => n === 0),
    isMerge: fc.boolean(),
    isBranch: fc.nat(3).map((n) => n === 0),
  });
  type Write = typeof write extends fc.Arbitrary<infer Value> ? Value : never;

  function grow(graph: RevisionGraph, { deleted, isBranch, isMerge, parent }: Write): RevisionGraph {
    const among = isBranch ? graph.nodes : graph.leaves;
    const chosen = isMerge ? graph.leaves.slice(0, 2) : [among[parent % among.length] ?? []].flat();
    const parents = chosen.map(({ revision }) => revision);
    const revision = `${Math.max(0, ...parents.map(generationOf)) + 1}-${hashOf(graph.nodes.length)}` as RevisionId;
    return addRevision(graph, { revision, parents, deleted, stored: false }).graph;
  }

  const synced = (graph: RevisionGraph) =>
    buildSyncedDocument('tea', graph, (each) => ({
      rev: each,
      body: `{"a":"${noise(1, 9)}","b":"${each}"}`,
      user: 'anna',
    }));

  it('brings a receiver of the former state to the graph and the versions of the whole document', async () => {
    const writes = fc.array(write, { minLength: 1, maxLength: 8 });
    const property = fc.property(writes, writes, (earlier, later) => {
      const before = earlier.reduce(grow, emptyRevisionGraph);
      const [former, document] = [synced(before), synced(later.reduce(grow, before))];
      const delta = overTheLine(encodeDocumentDelta(document, former, digest));
      const decoded = decodeDocumentDelta(
        delta,
        (wanted) => former.versions.find((each) => each.rev === wanted),
        digest,
      )!;
      expect(decoded).toMatchObject({ id: 'tea', sides: document.sides, versions: document.versions });
      const joined = unionRevisionGraphs(before, parseRevisionHistory(decoded.history));
      expect(formatRevisionHistory(joined.nodes)).toBe(document.history);
    });
    await fc.assert(property, { numRuns: 500 });
  });

  it('names no history for an ordinary edit, which its author decodes without the base', () => {
    const edit = { parent: 0, deleted: false, isMerge: false, isBranch: false };
    const before = [edit, edit].reduce(grow, emptyRevisionGraph);
    const document = synced(grow(before, edit));
    const delta = encodeDocumentDelta(document, synced(before), digest);
    expect(Object.keys(delta)).toEqual(['id', 'versions']);
    const own = (wanted: RevisionId) => document.versions.find((each) => each.rev === wanted);
    expect(decodeDocumentDelta(delta, own, digest)?.versions).toEqual(document.versions);
    expect(decodeDocumentDelta(delta, () => undefined, digest)).toBeUndefined();
  });
});
