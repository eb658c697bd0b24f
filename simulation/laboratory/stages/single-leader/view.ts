/** Translates the states and messages of a group. A term is called an epoch here. */

import type { RaftLogEntry } from '../../../../src/replication/log/group/raft/log-entry.ts';
import type { RaftMessage } from '../../../../src/replication/log/group/raft/messages.ts';
import { decodeCommand, type NodeEnvelope } from '../../../commands.ts';
import { absent } from '../../../history.ts';
import type { SimulatedNode } from '../../../simulated-node.ts';
import type { StrategyStage } from '../../engine/stage.ts';
import type { LabMessage, LogCell } from '../../happening.ts';
import type { ValueTextTable } from '../values.ts';
import type { singleLeaderWords } from './words.ts';

const cellsMax = 12;

export class SingleLeaderView {
  readonly #values: Pick<ValueTextTable, 'textOf'>;
  /** The highest commit index that was sent to each node. A heartbeat with a higher one is news. */
  readonly #commits = new Map<string, number>();
  /** The recorder looks at a log after every tick, and compares a cell at once if it is the same object. */
  readonly #cells = new WeakMap<RaftLogEntry, LogCell>();

  constructor(values: Pick<ValueTextTable, 'textOf'>) {
    this.#values = values;
  }

  stateOf(node: SimulatedNode): ReturnType<StrategyStage['look']> {
    const [inside, applied] = [node.inside(), node.applied()];
    if (inside === undefined || applied === undefined) return undefined;
    const { commit, log, role, term } = inside.raft;
    const closed =
      applied.recovered.size === 0
        ? []
        : writesOf(log.entries).filter(({ isBranch, value }) => isBranch && applied.recovered.has(value));
    const documents = [...applied.documents.keys()].sort().map((id) => {
      const current = applied.documents.get(id)!;
      const branches = new Set(
        closed.filter((one) => one.document === id && one.value !== current).map(({ value }) => value),
      );
      return {
        id,
        values: [this.#values.textOf(current, node.name)],
        branches: [...branches].map((value) => this.#values.textOf(value)),
      };
    });
    return {
      role: role.kind === 'pre_candidate' ? 'candidate' : role.kind,
      epoch: term,
      isVoter: node.isVoter(),
      log: log.entries.slice(-cellsMax).map((entry) => this.#shownCell(entry, entry.index <= commit)),
      documents,
      kept: this.#textsOf(inside.recovered),
    };
  }

  saidBy({ message, to }: NodeEnvelope, sender: SimulatedNode): LabMessage {
    if (message.kind === 'state_request') return { kind: message.kind, topic: 'repair', values: [] };
    if (message.kind === 'state') {
      const values = [...message.state.documents.values()].map((value) => this.#values.textOf(value));
      return { kind: 'snapshot', topic: 'repair', values, detail: { index: message.point.index } };
    }
    if (message.kind !== 'raft') return { kind: message.kind, topic: 'repair', ...this.#contentOf(message) };
    const raft = message.message;
    // A node that may not stand for election asks the others for a read index, only to hear of a newer epoch.
    if (raft.kind === 'read_index_request' && sender.knownLeader() === undefined)
      return { kind: 'greeting', topic: 'routine', epoch: raft.term, values: [], detail: raft };
    const isNews = 'commit' in raft && raft.commit > (this.#commits.get(to) ?? 0);
    if (isNews) this.#commits.set(to, raft.commit);
    const [kind, topic] = kindOf(raft, isNews);
    const content = raft.kind === 'append_request' ? this.#contentOf(raft) : { values: [], detail: raft };
    return { kind, topic, epoch: raft.term, ...content };
  }

  #contentOf(message: { readonly entries: readonly RaftLogEntry[] }): Pick<LabMessage, 'values' | 'detail'> {
    const entries = message.entries.map((entry) => this.#cellOf(entry));
    return { values: this.#textsOf(message.entries), detail: { ...message, entries } };
  }

  #shownCell(entry: RaftLogEntry, isCommitted: boolean): LogCell {
    const known = this.#cells.get(entry);
    if (known?.isCommitted === isCommitted) return known;
    const cell = { ...this.#cellOf(entry), isCommitted };
    this.#cells.set(entry, cell);
    return cell;
  }

  #cellOf(entry: RaftLogEntry): Omit<LogCell, 'isCommitted'> {
    const [write] = writesOf([entry]);
    return {
      index: entry.index,
      epoch: entry.term,
      ...(write && { value: this.#values.textOf(write.value) }),
      ...(entry.body.kind === 'membership' && { value: entry.body.membership.members.at(-1)!.kind }),
      ...(write?.isBranch && { isBranch: true }),
    };
  }

  #textsOf(entries: readonly RaftLogEntry[]): string[] {
    return writesOf(entries).map(({ value }) => this.#values.textOf(value));
  }
}

/** The value of a document at the end of a node's log. */
export function latestValue(node: SimulatedNode, document: string): number {
  const writes = writesOf(node.inside()!.raft.log.entries);
  const logged = writes.findLast((write) => write.document === document && !write.isBranch);
  return logged?.value ?? node.applied()!.documents.get(document) ?? absent;
}

function writesOf(entries: readonly RaftLogEntry[]) {
  return entries.flatMap(({ body }) => {
    const command = body.kind === 'data' ? decodeCommand(body.data) : undefined;
    if (command === undefined || command.kind === 'transaction') return [];
    const { document, value } = command;
    return [{ document, value, isBranch: command.kind === 'recovered' && !command.isCurrent }];
  });
}

function kindOf(message: RaftMessage, hasNewCommit: boolean): [keyof typeof singleLeaderWords, LabMessage['topic']] {
  switch (message.kind) {
    case 'heartbeat_request':
    case 'heartbeat_response':
      return hasNewCommit ? ['commit', 'replication'] : [message.kind, 'routine'];
    case 'append_request':
      if (message.entries.length === 0) return ['probe', 'replication'];
      if (writesOf(message.entries).length > 0) return [message.kind, 'replication'];
      return [message.entries[0]!.body.kind === 'membership' ? 'membership' : 'epoch', 'replication'];
    case 'append_accepted':
    case 'append_rejected':
    case 'read_index_request':
    case 'read_index_response':
      return [message.kind, 'replication'];
    case 'state_offer':
      return [message.kind, 'repair'];
    case 'pre_vote_response':
      return [message.granted ? 'pre_vote_granted' : 'vote_denied', 'election'];
    case 'vote_response':
      return [message.granted ? 'vote_granted' : 'vote_denied', 'election'];
    default:
      return [message.kind, 'election'];
  }
}
