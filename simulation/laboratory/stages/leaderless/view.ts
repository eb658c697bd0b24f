/** Translates the states and messages of leaderless replicas. */

import type { LeaderlessNode } from '../../../leaderless/leaderless-node.ts';
import type { PeerMessage, PeerReply, PeerRequest, ToldRevision } from '../../../leaderless/messages.ts';
import type { InFlightMessage } from '../../../network.ts';
import type { StrategyStage } from '../../engine/stage.ts';
import type { LabMessage } from '../../happening.ts';
import { shownGraph } from '../shown-graph.ts';
import type { ValueTextTable } from '../values.ts';
import type { leaderlessWords } from './words.ts';

type Kind = [keyof typeof leaderlessWords, LabMessage['topic']];

export class LeaderlessView {
  readonly #values: ValueTextTable;
  readonly #showsGraphs: boolean;

  constructor(values: ValueTextTable, showsGraphs: boolean) {
    this.#values = values;
    this.#showsGraphs = showsGraphs;
  }

  stateOf(node: LeaderlessNode): ReturnType<StrategyStage['look']> {
    const store = node.store();
    if (store === undefined) return undefined;
    const graphOf = (id: string) =>
      shownGraph(store.graph(id), (revision) => {
        const value = store.value(id, revision);
        return value === undefined ? undefined : this.#values.textOf(value);
      });
    return {
      role: node.isOwner() ? 'replica' : 'stand_in',
      documents: store
        .ids()
        .toSorted()
        .map((id) => ({
          id,
          values: this.textsOf(store.leaves(id)),
          ...(this.#showsGraphs && { graph: graphOf(id) }),
        })),
      kept: this.textsOf(node.hints()),
    };
  }

  saidBy({ message, to }: InFlightMessage<PeerMessage>, sender: LeaderlessNode): LabMessage {
    if (message.kind === 'heartbeat' || message.kind === 'group')
      return { kind: 'heartbeat', topic: 'routine', values: [] };
    const [kind, topic] =
      message.kind === 'request' ? kindOfRequest(message.request, sender, to) : kindOfReply(message.reply);
    const content = message.kind === 'request' ? message.request : message.reply;
    if (!('revisions' in content)) return { kind, topic, values: [], detail: content };
    const revisions = live(content.revisions).map(({ id, revision, stamp, value }) => ({
      id,
      revision,
      value: this.#values.textOf(value),
      stamp,
    }));
    return { kind, topic, values: this.textsOf(content.revisions), detail: { ...content, revisions } };
  }

  textsOf(revisions: readonly ToldRevision[]): string[] {
    return live(revisions).map(({ value }) => this.#values.textOf(value));
  }
}

/** Leaves out the tombstones that end the branches of a merge. */
export function live(revisions: readonly ToldRevision[]): ToldRevision[] {
  return revisions.filter(({ deleted }) => !deleted);
}

function kindOfRequest(request: PeerRequest, sender: LeaderlessNode, to: string): Kind {
  switch (request.kind) {
    case 'join': {
      const { revisions, standsInFor } = request;
      if (revisions.length === 0) return ['nothing_left', 'routine'];
      if (standsInFor !== undefined && standsInFor !== to) return ['stand_in', 'replication'];
      const isHint = standsInFor === to && revisions.every(({ revision }) => sender.hinted().includes(revision));
      return isHint ? ['hint', 'repair'] : ['join', 'replication'];
    }
    case 'digest':
      return ['ask_digest', 'replication'];
    case 'read':
    case 'documents':
      return ['ask_document', 'replication'];
    case 'question':
      return request.question.kind === 'root' ? ['compare', 'routine'] : ['narrow', 'repair'];
    case 'repair':
    case 'fetch':
      return [request.kind, 'repair'];
    case 'bury':
    case 'standing':
      return ['upkeep', 'routine'];
  }
}

function kindOfReply(reply: PeerReply): Kind {
  switch (reply.kind) {
    case 'durable':
    case 'digest':
    case 'document':
      return [reply.kind, 'replication'];
    case 'answer':
      return reply.answer.kind === 'equal' ? ['equal', 'routine'] : ['sums', 'repair'];
    case 'fetched':
      return [reply.kind, 'repair'];
    case 'standing':
      return ['upkeep', 'routine'];
    case 'refused':
    case 'rejected':
    case 'unconfirmed':
      return ['not_counted', 'replication'];
  }
}
