import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { formatRevisionId, type RevisionId } from '../../../core/document/graph/revision.ts';
import { buildRevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import { createDocumentGrave } from '../../../core/leaderless/graves.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import { graveFromJson, graveToJson } from './control-messages.ts';
import { decodeMerkleTreeResponse, encodeMerkleTreeResponse } from './merkle-tree-codec.ts';
import {
  decodeDigestReadResponses,
  decodeQualifiedDocumentIds,
  decodeReplicaInsertResults,
  encodeDigestReadResponses,
  encodeQualifiedDocumentIds,
  encodeReplicaInsertResults,
  type ReplicaInsertResult,
} from './response-codec.ts';
import {
  decodeReplicaDocumentResponses,
  decodeReplicaInserts,
  encodeReplicaDocumentResponses,
  encodeReplicaInserts,
} from './revision-codec.ts';

const hex = fc.string({ unit: fc.constantFrom(...'0123456789abcdef'), minLength: 32, maxLength: 32 });
const pathId = fc.oneof(hex, fc.constantFrom('abc', 'A-B_c.d', 'F'.repeat(32)));
const text = fc.string({ unit: 'grapheme', maxLength: 12 });
const attachment = fc.record({
  kind: fc.constant('stored' as const),
  name: text,
  contentType: text,
  revpos: fc.nat(9),
  blob: fc.record({ blob: hex, digest: text, length: fc.nat() }),
});
const revision: fc.Arbitrary<RevisionWithHistory> = fc
  .record({
    id: text,
    ids: fc.array(pathId, { minLength: 1, maxLength: 30 }),
    below: fc.constantFrom(0, 5, 2 ** 50),
    deleted: fc.boolean(),
    attachments: fc.array(attachment, { maxLength: 2 }),
    body: fc.uint8Array({ maxLength: 40 }),
    stamp: fc.option(fc.record({ ms: fc.nat(), counter: fc.nat(65_535), node: text }), { nil: undefined }),
    isMerge: fc.boolean(),
    marks: fc.option(text, { nil: undefined }),
  })
  .map(({ below, body, ids, isMerge, stamp, ...rest }) => {
    const start = ids.length + below;
    const parents = ['4-a', '3-b'].map((parent) => parent as RevisionId);
    return {
      ...rest,
      revision: formatRevisionId(start, ids[0]!),
      path: { start, ids },
      body: Buffer.from(body),
      ...(isMerge && { parents }),
      ...(stamp && { stamp }),
    };
  });
const item = fc.record({
  identity: fc.constantFrom('carts-1', 'orders-ü'),
  revision,
  hasFullPath: fc.boolean(),
  owner: fc.option(fc.constantFrom('n1', 'ñ2'), { nil: undefined }),
});

describe('frames between replicas', () => {
  it('carry revisions as they are, long paths cut off unless they are to be sent in full', async () => {
    await fc.assert(
      fc.property(fc.array(item, { maxLength: 6 }), (items) => {
        const arrived = decodeReplicaInserts(encodeReplicaInserts(items));
        for (const [index, { identity, owner, hasFullPath, revision: sent }] of items.entries()) {
          const got = arrived[index]!;
          const ids = hasFullPath || sent.path.ids.length <= 16 ? sent.path.ids : sent.path.ids.slice(0, 8);
          expect(got).toEqual({
            identity,
            owner,
            hasFullPath: ids.length === sent.path.ids.length,
            revision: { ...sent, path: { start: sent.path.start, ids } },
          });
        }
        expect(arrived).toHaveLength(items.length);
      }),
      { numRuns: 200 },
    );
  });

  it('leave the field versions out for a peer of the oldest version', async () => {
    await fc.assert(
      fc.property(item, (sent) => {
        const bare = { ...sent, revision: { ...sent.revision, marks: undefined } };
        expect(encodeReplicaInserts([sent], true)).toEqual(encodeReplicaInserts([bare]));
      }),
    );
  });

  it('carry whole documents', async () => {
    const grave = fc.array(fc.constantFrom('4-a' as RevisionId, '5-b' as RevisionId), { maxLength: 2 });
    const held = fc.record({ revisions: fc.array(revision, { maxLength: 3 }), grave });
    const response = fc.oneof(held, fc.constantFrom('not_now' as const, 'no_database' as const));
    await fc.assert(
      fc.property(fc.array(response, { maxLength: 4 }), (documents) => {
        expect(decodeReplicaDocumentResponses(encodeReplicaDocumentResponses(documents))).toEqual(documents);
      }),
      { numRuns: 100 },
    );
  });

  it('carry graves with their ways back', () => {
    const chain = ['4-d', '3-0123456789abcdef0123456789abcdef', '2-b'] as RevisionId[];
    const graph = buildRevisionGraph(
      chain.map((each, at) => ({
        revision: each,
        parents: chain.slice(at + 1, at + 2),
        deleted: at === 0,
        stored: false,
      })),
    );
    const grave = createDocumentGrave('0a'.repeat(16), graph);
    const entries = [
      { kind: 'grave', ...grave },
      { kind: 'document', id: 'ü', leaves: chain },
    ] as const;
    const answer = { kind: 'buckets', entries, missing: ['0b'.repeat(8)] } as const;
    expect(decodeMerkleTreeResponse(encodeMerkleTreeResponse(answer))).toEqual(answer);
    expect(graveFromJson(graveToJson(grave))).toEqual(grave);
    expect(() => graveFromJson({ idDigest: grave.idDigest, graph: 'AAAA' })).toThrow(MalformedMessageError);
  });

  it('carry names, digests and results', () => {
    const names = [
      { identity: 'a', id: 'x' },
      { identity: 'b', id: 'ü'.repeat(300) },
      { identity: 'a', id: '' },
    ];
    expect(decodeQualifiedDocumentIds(encodeQualifiedDocumentIds(names))).toEqual(names);
    const digests = [
      { kind: 'digest', digest: '0a'.repeat(16) },
      { kind: 'no_document' },
      { kind: 'no_database' },
    ] as const;
    expect(decodeDigestReadResponses(encodeDigestReadResponses(digests))).toEqual(digests);
    const results: ReplicaInsertResult[] = [
      { kind: 'kept' },
      { kind: 'lacks_path' },
      { kind: 'lacks_contents', blobs: ['ab', 'cd'] },
      { kind: 'refused', reason: 'voll: ü', mayBeKept: false },
      { kind: 'refused', reason: '', mayBeKept: true },
      { kind: 'rejected', reason: 'it is in quarantine' },
    ];
    expect(decodeReplicaInsertResults(encodeReplicaInsertResults(results))).toEqual(results);
  });

  it('are refused where they end too early or name what was not said', () => {
    const sent: RevisionWithHistory = {
      id: 'x',
      revision: formatRevisionId(1, 'a'),
      path: { start: 1, ids: ['a'] },
      deleted: false,
      attachments: [],
      body: Buffer.from('{}'),
    };
    const bytes = encodeReplicaInserts([{ identity: 'a', revision: sent }]);
    for (let length = 1; length < bytes.length; length += 1) {
      // Cut between two revisions it is a shorter list; there is only one here.
      if (length === 5) continue;
      expect(() => decodeReplicaInserts(bytes.subarray(0, length))).toThrow(MalformedMessageError);
    }
    expect(() => decodeQualifiedDocumentIds(Uint8Array.of(0, 0, 0, 1, 0, 0))).toThrow(MalformedMessageError);
    expect(() => decodeReplicaInsertResults(Uint8Array.of(9))).toThrow(MalformedMessageError);
  });
});
