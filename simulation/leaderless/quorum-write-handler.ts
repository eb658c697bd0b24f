/** Coordinates writes of a simulated replica, like src/replication/leaderless/quorums/quorum-writes.ts and the database's turn in production. */

import {
  deriveRevisionId,
  generationOf,
  type RevisionId,
  revisionDigestOf,
} from '../../src/core/document/graph/revision.ts';
import { findRevisionGraphNode, isLeafRevision, winningLeafOf } from '../../src/core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../src/core/document/graph/revision-path.ts';
import { looksLikeDerivedTombstone } from '../../src/core/document/graph/tree-projection.ts';
import { type HlcTime, nextHlcTime } from '../../src/core/document/hlc-stamp.ts';
import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import { type QuorumWritePorts, QuorumWriteRound } from '../../src/replication/leaderless/quorums/write-round.ts';
import { digest128 } from '../digest.ts';
import type { SimulatedHintedHandoff } from './hinted-handoff.ts';
import type { ToldRevision, WriteAnswer, WriteRequest } from './messages.ts';
import { type LeaderlessProcess, replicaSetOf, type SimulatedDatabase } from './process.ts';
import { writeRoundPorts } from './round-ports.ts';

const encoder = new TextEncoder();
const joinFirstMs = 200;

export class QuorumWriteHandler {
  readonly #process: LeaderlessProcess;
  readonly #ports: QuorumWritePorts<ToldRevision, SimulatedDatabase>;
  /** Ids with an edit that is being written to the disk, and the callbacks that wait for it. */
  readonly #busy = new Map<string, (() => void)[]>();
  #seen: HlcTime = { ms: 0, counter: 0 };

  constructor(process: LeaderlessProcess, hints: SimulatedHintedHandoff) {
    this.#process = process;
    this.#ports = writeRoundPorts(process, hints);
  }

  write(request: WriteRequest, answer: (answer: WriteAnswer) => void): void {
    const waiting = this.#busy.get(request.id);
    if (waiting !== undefined) {
      waiting.push(() => this.write(request, answer));
      return;
    }
    const { base, id } = request;
    const isKnown =
      base === undefined
        ? replicaSetOf(this.#process)?.isCaughtUp === true
        : findRevisionGraphNode(this.#process.store.graph(id), base) !== undefined;
    if (isKnown) return this.#check(request, answer);
    // The other owners may know the base revision: the client may have read it there, or a lost disk may have had it.
    let open = this.#process.owners.length - 1;
    let isChecked = false;
    const check = () => {
      if (isChecked) return;
      isChecked = true;
      this.#check(request, answer);
    };
    for (const owner of this.#process.owners) {
      if (owner === this.#process.self) continue;
      this.#process.calls.askWithin(joinFirstMs, owner, { kind: 'documents', id }, (reply) => {
        open -= 1;
        const held = reply?.kind === 'document' ? reply.revisions : [];
        if (held.length > 0) this.#process.store.join(held, () => (open === 0 ? check() : undefined));
        else if (open === 0) check();
      });
    }
    if (open === 0) check();
  }

  /** Writes a revision that a client made from an old copy, without a check that this is still the latest. */
  insert(told: ToldRevision, settings: LeaderlessSettings, answer: (answer: WriteAnswer) => void): void {
    const { oracle, self, store } = this.#process;
    oracle.made(told, self);
    if (store.judge(told) === 'apply') return this.#coordinate(told, settings, () => undefined, answer);
    store.join([told], () => answer({ kind: 'conflict' }));
  }

  #check(request: WriteRequest, answer: (answer: WriteAnswer) => void): void {
    const { id, base, deleted } = request;
    const { store } = this.#process;
    if (this.#busy.has(id)) return this.write(request, answer);
    const graph = store.graph(id);
    const winner = winningLeafOf(graph);
    const parent = base ?? (winner?.deleted === true ? winner.revision : store.grave(id)?.leaves[0]);
    const isAllowed = base === undefined ? winner === undefined || winner.deleted : isLeafRevision(graph, base);
    if (!isAllowed || (deleted && base === undefined)) return answer({ kind: 'conflict' });
    this.#busy.set(id, []);
    const told = this.#revisionOf(request, parent);
    this.#process.oracle.made(told, this.#process.self);
    this.#coordinate(told, request.settings, () => this.#free(id), answer);
  }

  #revisionOf({ id, deleted, siblings = [], value }: WriteRequest, parent: RevisionId | undefined): ToldRevision {
    const { clock, self } = this.#process;
    const body = encoder.encode(JSON.stringify({ value }));
    const parents = parent === undefined ? [] : [parent, ...siblings];
    const revision = deriveRevisionId({ parents, deleted, body, attachmentDigests: [] }, digest128);
    const above = parent === undefined ? [] : this.#wayBack(id, parent);
    this.#seen = nextHlcTime(this.#seen, clock.now());
    const stamp = { ...this.#seen, node: self };
    const path = { start: generationOf(revision), ids: [revisionDigestOf(revision), ...above] };
    return { id, revision, deleted, value, stamp, path, ...(parents.length > 1 && { parents }) };
  }

  #wayBack(id: string, parent: RevisionId): readonly string[] {
    const { store } = this.#process;
    const graph = store.graph(id);
    return revisionPathOf(graph.nodes.length > 0 ? graph : store.grave(id)!.graph, parent).ids;
  }

  #coordinate(
    told: ToldRevision,
    asked: LeaderlessSettings,
    onLocalWriteResult: () => void,
    answer: (answer: WriteAnswer) => void,
  ): void {
    const { after, canary, oracle, store } = this.#process;
    const set = replicaSetOf(this.#process)!;
    const settings = canary.countsStandIns ? ({ ...asked, quorum: 'sloppy' } as const) : asked;
    const { revision } = told;
    const round = new QuorumWriteRound(this.#ports, { set, settings }, ({ kind, receipt }) => {
      if (kind === 'met' || kind === 'partial') {
        const { owners, fallbackNodes } = receipt;
        return answer({ kind, revision, durableOn: [...owners, ...fallbackNodes], standIns: fallbackNodes });
      }
      // The write may be stored somewhere although no node said so. Hints exist only for writes that are known to be stored.
      if (kind === 'unknown') oracle.excuse(told.id);
      answer({ kind, revision });
    });
    // As in readBatchRevisionsWithHistory: a replica without the merge would otherwise show the branches that it ended beside the new
    // revision.
    const ended = store.leaves(told.id).filter((leaf) => looksLikeDerivedTombstone(leaf.revision));
    round.begin([told, ...ended]);
    store.join([told], ({ kind }) => {
      onLocalWriteResult();
      round.onLocalWriteResult(kind === 'durable' ? 'durable' : 'refused');
    });
    if (canary.acknowledgesEarly) after(0, () => round.onLocalWriteResult('durable'));
  }

  #free(id: string): void {
    const waiting = this.#busy.get(id) ?? [];
    this.#busy.delete(id);
    for (const next of waiting) next();
  }
}
