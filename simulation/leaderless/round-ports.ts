/**
 * Connects the production code of reads and writes to the simulated node, as src/replication/leaderless/quorums/round-ports.ts does on a real one.
 */

import { createDocumentGrave, revisionGraphFromTombstones } from '../../src/core/leaderless/graves.ts';
import { hashDocumentId } from '../../src/core/leaderless/merkle-buckets.ts';
import type { BatchedPeerReply } from '../../src/replication/leaderless/messages/peer-call-batcher.ts';
import type { ReplicaDocumentResponse } from '../../src/replication/leaderless/messages/revision-codec.ts';
import type {
  RevisionDeliveryOutcome,
  SendRevisionsToReplica,
} from '../../src/replication/leaderless/messages/revision-sender.ts';
import type { QuorumReadPorts } from '../../src/replication/leaderless/quorums/read-round.ts';
import type { QuorumWritePorts } from '../../src/replication/leaderless/quorums/write-round.ts';
import { digest128 } from '../digest.ts';
import type { SimulatedHintedHandoff } from './hinted-handoff.ts';
import type { PeerReply, PeerRequest, ToldRevision } from './messages.ts';
import type { PeerRequestHandler } from './peer-request-handler.ts';
import type { LeaderlessProcess, SimulatedDatabase } from './process.ts';

/** The longest wait of a real node, whatever the settings of a database. */
const answerMsMax = 10_000;

export function writeRoundPorts(
  process: LeaderlessProcess,
  hints: SimulatedHintedHandoff,
): QuorumWritePorts<ToldRevision, SimulatedDatabase> {
  const { clock, liveness, oracle, self, sets } = process;
  const send = sendAs('join', process);
  return {
    self,
    clock,
    liveness,
    isMember: (node) => sets.isMember(node),
    send(request, done) {
      // This node's own disk refused the write: until another node keeps the hint, no node would bring the revision here.
      const isEntrusted = request.owner === self;
      const excuses = isEntrusted ? request.revisions.map(({ id }) => oracle.excuse(id)) : [];
      send(request, (outcome) => {
        if (outcome === 'durable') for (const takeBack of excuses) takeBack();
        done(outcome);
      });
    },
    keepHints: (owner, _, revisions) => hints.keepAll(owner, revisions),
  };
}

export function readRoundPorts(
  process: LeaderlessProcess,
  answers: PeerRequestHandler,
): QuorumReadPorts<ToldRevision, SimulatedDatabase> {
  const { calls, canary, clock, liveness, self, sets, store } = process;
  const askHere = (request: PeerRequest, heard: (reply: PeerReply) => void) =>
    process.after(0, () => answers.answer(self, request, heard));
  const documentOf = (kind: 'read' | 'documents') => {
    return (to: string, id: string, done: (reply: BatchedPeerReply<ReplicaDocumentResponse<ToldRevision>>) => void) =>
      calls.askWithin(answerMsMax, to, { kind, id }, (reply) =>
        done(answered(reply?.kind === 'document' ? reply : 'no_database')),
      );
  };
  const [read, documents] = [documentOf('read'), documentOf('documents')];
  return {
    self,
    clock,
    liveness,
    digest: digest128,
    isMember: (node) => sets.isMember(node),
    localDigest: (_, id) => store.digest(id),
    *localDocument(_, id) {
      yield;
      return answers.documentHere(id);
    },
    caller: {
      digest(to, { id }, done) {
        calls.askWithin(answerMsMax, to, { kind: 'digest', id }, (reply) => {
          if (reply?.kind !== 'digest') return done(answered({ kind: 'no_database' }));
          const digest = canary.ignoresDigests ? store.digest(id) : reply.digest;
          done(answered(digest === undefined ? { kind: 'no_document' } : { kind: 'digest', digest }));
        });
      },
      read: (to, { id }, done) => read(to, id, done),
      documents: (to, [name], done) => documents(to, name!.id, done),
    },
    send: sendAs('repair', process),
    applyLocally: (_, revisions, done) =>
      askHere({ kind: 'repair', revisions }, ({ kind }) =>
        done(kind === 'durable' || kind === 'rejected' ? kind : 'not_now'),
      ),
    fetchAttachments: (_from, _set, _revisions, done) => done(),
    sendGrave(to, _, { id, tombstones }, done) {
      const graves = [createDocumentGrave(hashDocumentId(id, digest128), revisionGraphFromTombstones(tombstones))];
      const heard = (reply: PeerReply | undefined) => done(reply?.kind === 'durable');
      if (to === self) askHere({ kind: 'bury', graves }, heard);
      else calls.askWithin(answerMsMax, to, { kind: 'bury', graves }, heard);
    },
    onRepair: () => process.note('repairs'),
  };
}

function sendAs(
  kind: 'join' | 'repair',
  { calls }: LeaderlessProcess,
): SendRevisionsToReplica<ToldRevision, SimulatedDatabase> {
  return ({ owner, revisions, to }, done) => {
    const stands = owner === undefined ? {} : { standsInFor: owner };
    calls.askWithin(answerMsMax, to, { kind, revisions, ...stands }, (reply) => done(outcomeOf(reply)));
  };
}

function outcomeOf(reply: PeerReply | undefined): RevisionDeliveryOutcome {
  switch (reply?.kind) {
    case 'durable':
    case 'refused':
    case 'rejected':
      return reply.kind;
    default:
      return 'unknown';
  }
}

function answered<Answer>(answer: Answer): BatchedPeerReply<Answer> {
  return { kind: 'answered', answers: [answer], elapsedMs: 0 };
}
