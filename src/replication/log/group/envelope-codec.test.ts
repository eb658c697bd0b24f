import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { concatMessageBuffers, MalformedMessageError } from '../../peers/peer-frames.ts';
import { decodeRaftEnvelope, encodeRaftEnvelope } from './envelope-codec.ts';
import { buildNodeId } from './node-id.ts';
import { asLogIndex, asRaftTerm, type RaftEntryBody } from './raft/log-entry.ts';
import type { RaftMessage } from './raft/messages.ts';

const names = { fromName: 'n1', toName: 'n-2.b' };
const from = buildNodeId('n1', '0A1b2c3d-0000-4000-8000-000000000000');
const to = buildNodeId('n-2.b', 'ffffffff-0000-4000-8000-000000000000');

const u48 = fc.integer({ min: 0, max: 2 ** 48 - 1 });
const position = fc.record({ index: u48, term: u48 });
const node = fc.constantFrom<NodeId>(from, to);
const reason = fc.constantFrom('timeout', 'transfer', 'appointment');
const members = fc.array(
  fc.record(
    {
      id: node,
      kind: fc.constantFrom('voter', 'witness', 'learner'),
      url: fc.constantFrom('http://127.0.0.1:5984', 'https://n1.example'),
    },
    { requiredKeys: ['id', 'kind'] },
  ),
);
const membership = fc.record({ members, lineage: u48, leftBehind: members }, { requiredKeys: ['members', 'lineage'] });
const body: fc.Arbitrary<RaftEntryBody> = fc.oneof(
  fc.record({ kind: fc.constant('data'), data: fc.uint8Array().map((data) => Buffer.from(data)) }),
  fc.record({ kind: fc.constant('epoch'), leader: node }),
  fc.record({ kind: fc.constant('membership'), membership }),
  fc.record({ kind: fc.constant('withheld') }),
) as fc.Arbitrary<RaftEntryBody>;

function messages(): fc.Arbitrary<RaftMessage> {
  const of = (kind: string, fields: Record<string, fc.Arbitrary<unknown>>) =>
    fc.record({ kind: fc.constant(kind), term: u48, lineage: u48, ...fields });
  const point = fc.record({
    index: u48,
    term: u48,
    membership,
    epochs: fc.array(fc.record({ term: u48, leader: node, firstIndex: u48 })),
  });
  return fc.oneof(
    of('pre_vote_request', { last: position, reason }),
    of('pre_vote_response', { standingFor: u48, granted: fc.boolean() }),
    of('vote_request', { last: position, reason }),
    of('vote_response', { granted: fc.boolean() }),
    of('append_accepted', { match: u48 }),
    of('append_rejected', { previousIndex: u48, hint: position }),
    of('heartbeat_request', { commit: u48, round: u48 }),
    of('heartbeat_response', { round: u48 }),
    of('state_offer', { point }),
    of('read_index_request', { request: u48 }),
    of('read_index_response', { request: u48, index: u48, by: fc.constantFrom('quorum', 'lease') }),
    of('timeout_now', {}),
    of('fenced', {}),
    appends(),
  ) as fc.Arbitrary<RaftMessage>;
}

function appends(): fc.Arbitrary<unknown> {
  return fc.record({ start: u48, commit: u48, lineage: u48, bodies: fc.array(body) }).map((drawn) => ({
    kind: 'append_request',
    term: 9,
    lineage: drawn.lineage,
    previous: { index: drawn.start, term: 3 },
    entries: drawn.bodies.map((each, at) => ({ index: drawn.start + 1 + at, term: at === 0 ? 3 : 9, body: each })),
    commit: drawn.commit,
  }));
}

const sent = (message: RaftMessage): Uint8Array => concatMessageBuffers(encodeRaftEnvelope({ from, to, message }));

describe('the messages of a group', () => {
  it('come out as they went in, whatever they say', async () => {
    await fc.assert(
      fc.property(messages(), (message) => {
        expect(decodeRaftEnvelope(sent(message), names)).toEqual({ from, to, message });
      }),
      { numRuns: 500 },
    );
  });

  it('refer to a long entry where it is, so that it is not copied for every member', () => {
    const data = Buffer.alloc(1_000_000, 'x');
    const entry = { index: asLogIndex(1), term: asRaftTerm(1), body: { kind: 'data', data } } as const;
    const previous = { index: asLogIndex(0), term: asRaftTerm(0) };
    const stamp = { term: asRaftTerm(1), lineage: asRaftTerm(0) };
    const message = { kind: 'append_request', ...stamp, previous, entries: [entry], commit: asLogIndex(0) } as const;
    const pieces = encodeRaftEnvelope({ from, to, message });
    expect(pieces.some((piece) => piece === data)).toBe(true);
    const { message: read } = decodeRaftEnvelope(concatMessageBuffers(pieces), names);
    const [found] = read.kind === 'append_request' ? read.entries : [];
    expect(found?.body.kind === 'data' && Buffer.compare(found.body.data, data)).toBe(0);
  });

  it('are refused as garbage wherever they are cut off or go on', async () => {
    await fc.assert(
      fc.property(messages(), fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), (message, at) => {
        const bytes = sent(message);
        const cut = bytes.subarray(0, Math.floor(bytes.length * at));
        expect(() => decodeRaftEnvelope(cut, names)).toThrow(MalformedMessageError);
        const longer = Buffer.concat([bytes, Buffer.of(0)]);
        expect(() => decodeRaftEnvelope(longer, names)).toThrow(MalformedMessageError);
      }),
    );
  });

  it('are a message or garbage, never anything else, whatever bytes come', async () => {
    const noise = fc.tuple(messages(), fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 }));
    await fc.assert(
      fc.property(noise, ([message, changes]) => {
        const bytes = Buffer.from(sent(message));
        for (const [at, value] of changes) bytes[at % bytes.length] = value;
        try {
          expect(decodeRaftEnvelope(bytes, names).message).toHaveProperty('kind');
        } catch (error) {
          expect(error).toBeInstanceOf(MalformedMessageError);
        }
      }),
      { numRuns: 1_000 },
    );
  });
});
