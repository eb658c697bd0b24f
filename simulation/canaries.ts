/**
 * Planted bugs. A checker that has never failed proves nothing, so each canary puts one classic mistake into a run, and a test
 * demands that a checker finds it within a given number of seeds.
 *
 * Production code does not know the canaries: a canary wraps the core, the log writer or the disk, or changes a choice of the
 * simulated application.
 */

import type { NodeId, RaftCoreStateMachine } from '../src/core/replication/replication-core.ts';
import { decideTransaction, type idsLockedByTransaction } from '../src/core/replication/transaction.ts';
import type { RaftJoinStep } from '../src/replication/log/group/joining.ts';
import type {
  RaftDurableState,
  RaftEffect,
  RaftEvent,
  RaftLogWrite,
} from '../src/replication/log/group/raft/events.ts';
import { logEntriesBetween } from '../src/replication/log/group/raft/in-memory-log.ts';
import { asLogIndex, asRaftTerm, offsetLogIndex } from '../src/replication/log/group/raft/log-entry.ts';
import type { RaftMessage } from '../src/replication/log/group/raft/messages.ts';
import type { RaftState } from '../src/replication/log/group/raft/state.ts';
import { majorityMatch } from './replica.ts';

type RaftCore = RaftCoreStateMachine<RaftEvent, RaftEffect>;

export interface Canary {
  readonly core?: (core: RaftCore, raft: RaftState) => RaftCore;
  readonly logWrite?: (write: RaftLogWrite) => RaftLogWrite;
  readonly onRestart?: (durable: RaftDurableState) => RaftDurableState;
  readonly joiningStep?: (step: RaftJoinStep, node: NodeId, raft: RaftState) => RaftJoinStep;
  readonly decideTransaction?: typeof decideTransaction;
  readonly lockedIds?: typeof idsLockedByTransaction;
  /** The disk says that a batch is durable before it is. */
  readonly tellsBeforeSync?: boolean;
  /** Linearizable reads are answered from the state that this node has applied. */
  readonly answersStale?: boolean;
  /** Session reads ignore the client's token. */
  readonly ignoresToken?: boolean;
  /** Entries that a deposed leader has to give up are lost. */
  readonly dropsRecovered?: boolean;
  /** A node keeps its identity although its disk was replaced. */
  readonly keepsIdentity?: boolean;
  /** A witness answers reads although it has no documents. */
  readonly letsWitnessAnswer?: boolean;
  /** An applied state counts until the state that replaces it is visible, whatever that contains. */
  readonly countsReplacedState?: boolean;
  /** The store waits for a silent disk without a limit. */
  readonly waitsForDisk?: boolean;
  /** When a write is recovered, the usual rule for branches decides between it and the current one. */
  readonly letsLateWritesWin?: boolean;
  /** A copied data directory starts as if it were the original. */
  readonly startsCopies?: boolean;
  /** A node ignores the address that a peer reports. */
  readonly ignoresNewAddresses?: boolean;
}

export interface PlantedBug {
  readonly canary: Canary;
  readonly explanation: string;
  /** A checker must find it within this many seeds, */
  readonly seedsMax: number;
  /** beginning with this one, so that tests do not have to search for a rare moment. Default 1. */
  readonly seedFirst?: number;
  /** The profile of these runs. */
  readonly profile: string;
}

export const plantedBugs: Readonly<Record<string, PlantedBug>> = {
  'ack-before-fsync': {
    explanation: 'the disk says that a batch is durable before it is',
    canary: { tellsBeforeSync: true },
    profile: 'crash',
    seedsMax: 3,
  },
  'unchecked-read': {
    explanation: 'a transaction does not check one of its reads',
    canary: {
      decideTransaction: (facts) => decideTransaction({ ...facts, reads: new Map([...facts.reads].slice(1)) }),
    },
    profile: 'transactions',
    seedsMax: 3,
  },
  'unlocked-read': {
    explanation: 'a transaction locks only the documents that it writes',
    canary: { lockedIds: (_reads, written) => written },
    profile: 'transactions',
    seedsMax: 10,
  },
  'repetition-as-new': {
    explanation: 'the leader does not recognise a repeated transaction',
    canary: { decideTransaction: (facts) => decideTransaction({ ...facts, traces: [] }) },
    profile: 'transactions',
    seedsMax: 3,
  },
  'vote-forgotten': {
    explanation: 'a node that restarts knows neither its term nor whom it voted for',
    canary: { onRestart: forgetVote },
    profile: 'elections',
    seedsMax: 5,
  },
  'vote-for-everyone': {
    explanation: 'a node grants every vote it is asked for',
    canary: { core: grantEveryVote },
    profile: 'elections',
    seedsMax: 25,
    seedFirst: 3,
  },
  'stale-read': {
    explanation: 'any node answers linearizable reads from what it has applied',
    canary: { answersStale: true },
    profile: 'all',
    seedsMax: 3,
  },
  'token-ignored': {
    explanation: "a session read ignores the client's token",
    canary: { ignoresToken: true },
    profile: 'all',
    seedsMax: 3,
  },
  'commit-of-old-term': {
    explanation: 'a leader commits entries of earlier terms as soon as a majority has them',
    canary: { core: commitByCountingAlone },
    profile: 'figure-8',
    seedsMax: 60,
    seedFirst: 2,
  },
  'truncation-lost': {
    explanation: 'entries that were truncated from the log stay on the disk',
    canary: { logWrite: (write) => ({ ...write, truncateFrom: undefined }) },
    profile: 'elections',
    seedFirst: 46,
    seedsMax: 10,
  },
  'applied-twice': {
    explanation: 'a node that restarts applies its last entry again',
    canary: { onRestart: (durable) => ({ ...durable, applied: asLogIndex(Math.max(0, durable.applied - 1)) }) },
    profile: 'crash',
    seedsMax: 3,
  },
  'entry-skipped': {
    explanation: 'one node skips one entry in a hundred',
    canary: { core: skipSomeEntries },
    profile: 'calm',
    seedsMax: 3,
  },
  'acknowledged-early': {
    explanation: "a leader acknowledges every write when its own disk has it, whatever the write's policy",
    canary: { core: acknowledgeAlone },
    profile: 'calm',
    seedsMax: 3,
  },
  'recovered-dropped': {
    explanation: 'entries that a deposed leader has to give up are lost',
    canary: { dropsRecovered: true },
    profile: 'all',
    seedFirst: 13,
    seedsMax: 20,
  },
  'late-write-wins': {
    explanation: 'a recovered write may displace one that was acknowledged later',
    canary: { letsLateWritesWin: true },
    profile: 'elections',
    seedsMax: 20,
  },
  'identity-kept': {
    explanation: 'a node whose disk was replaced votes under its old identity',
    canary: { keepsIdentity: true },
    profile: 'wipe',
    seedsMax: 10,
    seedFirst: 2,
  },
  'both-disks-count': {
    explanation: "a node's new disk gets its vote while the lost one still counts",
    canary: {
      joiningStep: (step, node) =>
        typeof step === 'object' && step.kind === 'leave_behind' ? { kind: 'promote_learner', node } : step,
    },
    profile: 'refill',
    seedsMax: 20,
  },
  'second-vote-kept': {
    explanation: 'a forced leader waits for the lost disk of the first node that it took in',
    canary: { joiningStep: (step, _node, { role }) => (role.kind === 'leader' ? step : 'not_leader') },
    profile: 'regrow',
    seedsMax: 20,
    seedFirst: 2,
  },
  'second-votes-alone': {
    explanation: 'a group grows from one voter to two, although a third node is on its way',
    canary: {
      joiningStep: (step) => (typeof step === 'object' && 'partner' in step ? { ...step, partner: undefined } : step),
    },
    profile: 'grow',
    seedsMax: 20,
    seedFirst: 3,
  },
  'pair-before-disk': {
    explanation: 'two nodes hear of their votes before the only voter has the change on its disk',
    canary: { core: forgetPairing },
    profile: 'grow',
    seedFirst: 16,
    seedsMax: 20,
  },
  'side-not-fenced': {
    explanation: 'nodes ignore a membership that was forced on other nodes',
    canary: { core: hearNoLineage },
    profile: 'force',
    seedsMax: 5,
    seedFirst: 2,
  },
  'replaced-state-counts': {
    explanation: 'reads use the applied state while the state of a forced membership replaces it',
    canary: { countsReplacedState: true },
    profile: 'slow-force',
    seedFirst: 506,
    seedsMax: 1,
  },
  'witness-answers': {
    explanation: 'a witness answers reads although it has no documents',
    canary: { letsWitnessAnswer: true },
    profile: 'witness',
    seedsMax: 3,
  },
  'appointed-unread': {
    explanation: 'an appointed node gets every vote, even if its log lacks entries',
    canary: { core: obeyAppointments },
    profile: 'appointed',
    seedFirst: 32,
    seedsMax: 20,
  },
  'silence-unheard': {
    explanation: 'the store waits for a silent disk without a limit',
    canary: { core: hearNoSilence, waitsForDisk: true },
    profile: 'silent-disk',
    seedFirst: 5,
    seedsMax: 20,
  },
  'copy-starts': {
    explanation: 'a copied data directory starts as if it were the original',
    canary: { startsCopies: true },
    profile: 'copies',
    seedsMax: 10,
    seedFirst: 2,
  },
  'address-unheard': {
    explanation: 'nodes ignore the address that a peer reports',
    canary: { ignoresNewAddresses: true },
    profile: 'moves',
    seedsMax: 10,
  },
  'election-stuck': {
    explanation: 'from term 3 on no candidate receives its votes',
    canary: { core: hearNoVotes },
    profile: 'elections',
    seedsMax: 5,
  },
};

export const noCanary: Canary = {};

/** Wraps a core, and changes its events or its effects. */
function around(
  core: RaftCore,
  change: {
    readonly event?: (event: RaftEvent) => RaftEvent | undefined;
    readonly effect?: (effect: RaftEffect) => RaftEffect;
    /** Additional effects after each step. */
    readonly more?: () => readonly RaftEffect[];
  },
): RaftCore {
  return {
    checkInvariants: () => core.checkInvariants(),
    step: (event) => {
      const told = change.event === undefined ? event : change.event(event);
      if (told === undefined) return [];
      const effects = [...core.step(told), ...(change.more?.() ?? [])];
      return change.effect === undefined ? effects : effects.map(change.effect);
    },
  };
}

function forgetVote(durable: RaftDurableState): RaftDurableState {
  const { term } = durable.entries.at(-1) ?? durable.start;
  return { ...durable, hardState: { ...durable.hardState, term, vote: undefined } };
}

function grantEveryVote(core: RaftCore): RaftCore {
  const granted = (message: RaftMessage): RaftMessage =>
    message.kind === 'vote_response' ? { ...message, granted: true } : message;
  return around(core, {
    effect: (effect) => (effect.kind === 'send' ? { ...effect, message: granted(effect.message) } : effect),
  });
}

/** Commits by the rule of §5.4.2 without its second half, by which the counted entry must be of the leader's own term. */
function commitByCountingAlone(core: RaftCore, raft: RaftState): RaftCore {
  const more = (): RaftEffect[] => {
    const { role, log, commit } = raft;
    if (role.kind !== 'leader') return [];
    const reached = majorityMatch(raft, role);
    if (reached <= commit) return [];
    raft.commit = reached;
    return [{ kind: 'apply', entries: logEntriesBetween(log, offsetLogIndex(commit, 1), raft.commit) }];
  };
  return around(core, { more });
}

function skipSomeEntries(core: RaftCore, raft: RaftState): RaftCore {
  const isKept = (entry: { readonly index: number }) => !raft.self.startsWith('n2#') || entry.index % 100 !== 50;
  return around(core, {
    effect: (effect) =>
      effect.kind === 'apply'
        ? {
            ...effect,
            entries: effect.entries.map((entry) => (isKept(entry) ? entry : { ...entry, body: { kind: 'withheld' } })),
          }
        : effect,
  });
}

function acknowledgeAlone(core: RaftCore): RaftCore {
  const asIfAsync = (event: RaftEvent): RaftEvent =>
    event.kind === 'propose'
      ? {
          ...event,
          proposals: event.proposals.map((proposal) => ({
            ...proposal,
            ack: { ...proposal.ack, policy: { kind: 'async' } },
          })),
        }
      : event;
  return around(core, { event: asIfAsync });
}

function hearNoLineage(core: RaftCore, raft: RaftState): RaftCore {
  const isOfAnother = (event: RaftEvent) => event.kind === 'received' && event.message.lineage !== raft.lineage;
  return around(core, { event: (event) => (isOfAnother(event) ? undefined : event) });
}

function forgetPairing(core: RaftCore, raft: RaftState): RaftCore {
  return around(core, {
    event: (event) => {
      const { role } = raft;
      if (role.kind === 'leader' && role.change !== undefined) role.change = { ...role.change, isPaired: false };
      return event;
    },
  });
}

function hearNoSilence(core: RaftCore): RaftCore {
  return around(core, { event: (event) => (event.kind === 'tick' ? { ...event, diskSilence: 0 } : event) });
}

function obeyAppointments(core: RaftCore): RaftCore {
  const longest = { index: asLogIndex(Number.MAX_SAFE_INTEGER), term: asRaftTerm(Number.MAX_SAFE_INTEGER) };
  const asked = (message: RaftMessage): RaftMessage =>
    (message.kind === 'vote_request' || message.kind === 'pre_vote_request') && message.reason === 'appointment'
      ? { ...message, last: longest }
      : message;
  return around(core, {
    event: (event) => (event.kind === 'received' ? { ...event, message: asked(event.message) } : event),
  });
}

function hearNoVotes(core: RaftCore, raft: RaftState): RaftCore {
  const isVote = (event: RaftEvent) => event.kind === 'received' && event.message.kind === 'vote_response';
  return around(core, { event: (event) => (raft.term >= 3 && isVote(event) ? undefined : event) });
}
