/**
 * Transfers data that the log no longer has: whole states for nodes that are too far behind, and entries that a deposed leader
 * had to give up.
 *
 * A recovered entry stays on its node's disk until the leader confirms that the group has it. Every life of the node offers it
 * again until then.
 */

import type { RaftLogWriter, SnapshotInstallWrite } from '../src/replication/log/group/log-storage.ts';
import type { RaftNotice, SnapshotDeltaOrFull } from '../src/replication/log/group/raft/events.ts';
import type { RaftLogEntry, RaftSnapshotMetadata } from '../src/replication/log/group/raft/log-entry.ts';
import type { RaftState } from '../src/replication/log/group/raft/state.ts';
import type { SimulatedStateMachine } from './application.ts';
import { type AppliedState, decodeCommand, type NodeMessage, type WriteCommand } from './commands.ts';

type StateNeeded = Extract<RaftNotice, { kind: 'state_needed' }>;

export interface StateTransferHandlerPorts {
  readonly self: string;
  readonly application: SimulatedStateMachine;
  readonly log: RaftLogWriter;
  readonly send: (to: string, message: NodeMessage) => void;
  readonly leader: () => string | undefined;
  /** The position data that a state up to this index needs. Undefined while the log has been truncated beyond it. */
  readonly pointAt: (index: number) => RaftSnapshotMetadata | undefined;
  /** Whether the core still needs the state that it asked for. */
  readonly mayInstall: (scope: SnapshotDeltaOrFull, point: RaftSnapshotMetadata) => boolean;
  /** Tells the core of a state, and makes it durable together with the core's own writes. */
  readonly install: (point: RaftSnapshotMetadata, write: SnapshotInstallWrite) => void;
  /** As the leader, proposes a write again. Calls back once it is committed. */
  readonly recover: (write: WriteCommand, committed: () => void) => void;
  readonly raft: Pick<RaftState, 'commit' | 'lineage' | 'log'>;
  /** Entries that an earlier life left on the disk. */
  readonly recovered: readonly RaftLogEntry[];
  /** A planted bug: entries that left the log are lost. */
  readonly dropsRecovered: boolean;
}

export class StateTransferHandler {
  readonly #ports: StateTransferHandlerPorts;
  #recovered: readonly RaftLogEntry[];
  #needed: StateNeeded | undefined;
  /** A state that arrived while entries were still being applied. */
  #early: { readonly point: RaftSnapshotMetadata; readonly state: AppliedState } | undefined;
  #asked: { readonly from: string; readonly atLeast: number }[] = [];

  constructor(ports: StateTransferHandlerPorts) {
    this.#ports = ports;
    this.#recovered = ports.recovered;
  }

  stateNeeded(needed: StateNeeded): void {
    this.#needed = needed;
    this.#ports.send(needed.from, { kind: 'state_request', atLeast: needed.atLeast });
  }

  /** A node needs a state. It is sent once this node's state is new enough. */
  stateRequested(from: string, atLeast: number): void {
    this.#asked.push({ from, atLeast });
    this.applied();
  }

  applied(): void {
    const { application } = this.#ports;
    const early = this.#early;
    this.#early = undefined;
    if (early !== undefined) this.stateArrived(early.point, early.state);
    const state = application.state();
    const due = this.#asked.filter(({ atLeast }) => atLeast <= application.index());
    const point = due.length === 0 ? undefined : this.#ports.pointAt(state.index);
    if (point === undefined) return;
    this.#asked = this.#asked.filter(({ atLeast }) => atLeast > state.index);
    for (const { from } of due) this.#ports.send(from, { kind: 'state', point, state });
  }

  stateArrived(point: RaftSnapshotMetadata, state: AppliedState): void {
    const needed = this.#needed;
    if (needed === undefined || point.index < needed.atLeast) return;
    // Entries that are still being applied belong to the old state, and must not be written after the new one.
    if (needed.scope === 'whole' && this.#isApplying()) {
      this.#early = { point, state };
      return;
    }
    this.#needed = undefined;
    if (!this.#ports.mayInstall(needed.scope, point)) return;
    const isOlder = point.index <= this.#ports.application.plannedIndex();
    if (isOlder && needed.scope === 'changes') return;
    const operations = this.#ports.application.replaceBy(state);
    const durable = () => this.#ports.application.show(state);
    this.#ports.install(point, { kind: 'state', operations, durable });
  }

  /** A witness counts entries that it may skip as applied. */
  #isApplying(): boolean {
    const { application, raft } = this.#ports;
    return raft.commit > Math.max(application.plannedIndex(), raft.log.start.index);
  }

  recovered(): readonly RaftLogEntry[] {
    return this.#recovered;
  }

  keepRecovered(entries: readonly RaftLogEntry[]): void {
    if (this.#ports.dropsRecovered) return;
    const data = entries.filter((entry) => entry.body.kind === 'data');
    this.#ports.log.keepRecovered(data);
    this.#recovered = [...this.#recovered, ...data];
  }

  /** Called regularly: offers recovered entries to the leader. */
  offerRecovered(): void {
    const leader = this.#ports.leader();
    if (this.#recovered.length === 0 || leader === undefined) return;
    const owed = this.#recovered.filter((entry) => this.#isOwed(entry));
    this.recoveredKept(this.#recovered.filter((entry) => !owed.includes(entry)));
    if (owed.length === 0) return;
    if (leader === this.#ports.self) this.recoveredOffered(leader, owed);
    else this.#ports.send(leader, { kind: 'recovered', entries: owed });
  }

  /** As the leader, proposes the offered entries again. */
  recoveredOffered(from: string, entries: readonly RaftLogEntry[]): void {
    const { application, recover, self, send } = this.#ports;
    for (const entry of entries) {
      const write = writeOf(entry);
      if (write === undefined) continue;
      const kept = () => {
        if (from === self) this.recoveredKept([entry]);
        else send(from, { kind: 'recovered_kept', entries: [entry] });
      };
      if (application.state().recovered.has(write.value)) kept();
      else recover(write, kept);
    }
  }

  recoveredKept(entries: readonly RaftLogEntry[]): void {
    const isKept = (own: RaftLogEntry) => entries.some((one) => one.index === own.index && one.term === own.term);
    const kept = this.#recovered.filter(isKept);
    if (kept.length === 0) return;
    this.#recovered = this.#recovered.filter((own) => !isKept(own));
    // If this fails, the next life offers them again, which changes nothing.
    this.#ports.log.forgetRecovered(kept, () => {});
  }

  /**
   * Whether the group has to keep the entry: a client was told of it, or it was committed before a forced membership excluded
   * it.
   */
  #isOwed(entry: RaftLogEntry): boolean {
    const write = writeOf(entry);
    return write !== undefined && (write.isToldEarly || entry.term < this.#ports.raft.lineage);
  }
}

/** The write inside of an entry, which may be a recovered one itself. A transaction is never recovered. */
function writeOf({ body }: RaftLogEntry): WriteCommand | undefined {
  if (body.kind !== 'data') return undefined;
  const command = decodeCommand(body.data);
  if (command.kind === 'transaction') return undefined;
  if (command.kind === 'write') return command;
  const { document, expected, value } = command;
  return { kind: 'write', document, expected, value, isToldEarly: true };
}
