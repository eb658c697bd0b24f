/**
 * Answers the questions of a simulated replica's peers, as leaderless/messages/replica-request-router.ts and leaderless/messages/replica-rpc-server.ts do in
 * production.
 */

import { buildMerkleTreeResponse, requestedMerkleNodes } from '../../src/core/leaderless/anti-entropy.ts';
import type { ReplicaDocumentLeaves } from '../../src/replication/leaderless/messages/revision-codec.ts';
import { digest128 } from '../digest.ts';
import type { SimulatedHintedHandoff } from './hinted-handoff.ts';
import type { PeerReply, PeerRequest, ToldRevision } from './messages.ts';
import { type LeaderlessProcess, replicaSetOf } from './process.ts';
import type { JoinOutcome } from './replica-store.ts';

type Asked<Kind extends PeerRequest['kind']> = Extract<PeerRequest, { kind: Kind }>;
type Reply = (reply: PeerReply) => void;

export class PeerRequestHandler {
  readonly #process: LeaderlessProcess;
  readonly #hints: SimulatedHintedHandoff;

  constructor(process: LeaderlessProcess, hints: SimulatedHintedHandoff) {
    this.#process = process;
    this.#hints = hints;
  }

  /** Answers members only, and only if this node has the database. */
  answer(from: string, request: PeerRequest, reply: Reply): void {
    const { disk, self, sets, store } = this.#process;
    if (from !== self && !sets.isMember(from)) return reply({ kind: 'refused' });
    if (request.kind === 'standing') return this.#reportReadiness(reply);
    if (replicaSetOf(this.#process) === undefined) return reply({ kind: 'refused' });
    switch (request.kind) {
      case 'join':
        return this.#join(from, request, reply);
      case 'repair':
        return this.#repair(from, request, reply);
      case 'digest':
        return reply(this.#mayRead(from) ? { kind: 'digest', digest: store.digest(request.id) } : { kind: 'refused' });
      case 'read':
        if (!this.#mayRead(from)) return reply({ kind: 'refused' });
        return reply({ kind: 'document', ...this.documentHere(request.id) });
      case 'documents':
        return reply({ kind: 'document', ...this.documentHere(request.id) });
      case 'question':
        return this.#compare(request, reply);
      case 'fetch':
        return reply({ kind: 'fetched', revisions: store.named(request.wanted) });
      case 'bury':
        for (const grave of request.graves) store.bury(grave);
        return disk.commit([], ({ kind }) => reply({ kind }));
    }
  }

  documentHere(id: string): ReplicaDocumentLeaves<ToldRevision> {
    const { canary, store } = this.#process;
    const revisions = store.leaves(id);
    const isBuried = revisions.length === 0 && !canary.believesTheDead;
    return { revisions, grave: (isBuried ? store.grave(id)?.leaves : undefined) ?? [] };
  }

  /** Answers after all earlier writes are durable. */
  #reportReadiness(reply: Reply): void {
    const { disk, sets } = this.#process;
    const { isOwner = false, isCaughtUp = false, owners = [] } = replicaSetOf(this.#process) ?? {};
    const members = sets.members();
    const readiness = { kind: 'standing', isOwner, isWhole: isCaughtUp, owners, members } as const;
    disk.commit([], ({ kind }) => reply(kind === 'durable' ? readiness : { kind: 'refused' }));
  }

  #join(from: string, { revisions, standsInFor }: Asked<'join'>, reply: Reply): void {
    const { canary, self, store } = this.#process;
    if (canary.acknowledgesEarly) reply({ kind: 'durable' });
    const onOutcome = (outcome: JoinOutcome) => {
      // Any node may bring a revision that names the owner it is for.
      if (!canary.acknowledgesEarly) reply(standsInFor === undefined ? this.#counted(from, outcome) : outcome);
    };
    if (standsInFor === undefined || standsInFor === self) return store.join(revisions, onOutcome);
    store.join(revisions, (outcome) => {
      if (outcome.kind !== 'durable') return onOutcome(outcome);
      this.#hints.keepAll(standsInFor, revisions, onOutcome);
    });
  }

  #repair(from: string, { revisions }: Asked<'repair'>, reply: Reply): void {
    const { canary, store } = this.#process;
    const onOutcome = (outcome: JoinOutcome) => reply(this.#counted(from, outcome));
    if (canary.repairOverwrites) return store.overwrite(revisions, onOutcome);
    store.join(
      revisions.map((told) => this.#arrived(told)),
      onOutcome,
    );
  }

  /** Checks the sender after the write is durable, because another node may have taken its place meanwhile. */
  #counted(from: string, { kind }: JoinOutcome): PeerReply {
    const { identity, self, sets } = this.#process;
    return from === self || sets.isOwner(identity, from) ? { kind } : { kind: 'unconfirmed' };
  }

  #mayRead(from: string): boolean {
    const { identity, sets } = this.#process;
    return this.isTakenForWhole() || sets.mayRead(identity, from);
  }

  /** Planted bugs: this replica counts for reads before it is filled. */
  isTakenForWhole(): boolean {
    const { canary } = this.#process;
    const isInPlace = replicaSetOf(this.#process)?.since !== '';
    return canary.answersWhenEmpty === true || (canary.answersWhileBootstrapping === true && isInPlace);
  }

  #compare({ question: request }: Asked<'question'>, reply: Reply): void {
    const { store } = this.#process;
    const { indexes, level } = requestedMerkleNodes(request);
    const entries = request.kind === 'buckets' ? store.entries(request.buckets) : [];
    const told = { root: store.sums(0, [0])[0]!, sums: store.sums(level, indexes), entries };
    reply({ kind: 'answer', answer: buildMerkleTreeResponse(request, told, digest128) });
  }

  #arrived(told: ToldRevision): ToldRevision {
    if (!this.#process.canary.forgetsPaths) return told;
    return { ...told, path: { start: told.path.start, ids: told.path.ids.slice(0, 1) } };
  }
}
