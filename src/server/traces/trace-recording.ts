/** Records the steps of one traced write on one node, from the frames and commits that trace-recorder.ts passes in. */

import { usesLogReplication } from '../../core/config/strategies.ts';
import type { NodeTraceRecord, TimedTraceStep, TracedDocument, WriteTraceStep } from '../../core/traces/trace.ts';
import type { TappedPeerFrame } from '../../replication/peers/wiretap.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import type { TracedFrameContents, TracedLogPosition, TracedWrite } from './traced-frames.ts';

/** A document that many clients write at once fills this within the time of a trace. */
const stepsMax = 1_000;

type ObservedFrame = Pick<TappedPeerFrame, 'direction' | 'peer'> & { readonly at: number; readonly bytes: number };

export class ActiveWriteTrace {
  state: NodeTraceRecord['state'] = 'listening';
  clocks: NodeTraceRecord['clocks'];
  readonly #subject: TracedDocument;
  readonly #databases: Databases;
  readonly #steps: TimedTraceStep[] = [];
  /** The position of each revision in a log, and the peers that were told of its progress or have told of it. */
  readonly #logged = new Map<string, TracedLogPosition & { readonly notified: Set<string> }>();
  readonly #revisionByEdit = new Map<string | undefined, string>();
  #present: ReadonlySet<string>;

  constructor(subject: TracedDocument, databases: Databases) {
    this.#subject = subject;
    this.#databases = databases;
    this.#present = new Set(this.#revisions());
  }

  record(node: string): NodeTraceRecord {
    const sightings = this.#steps.map((each) => ({
      ...each,
      write: this.#revisionByEdit.get(each.write) ?? each.write,
    }));
    return { ...this.#subject, node, sightings, state: this.state, clocks: this.clocks };
  }

  addStep(at: number, step: WriteTraceStep, write?: string): void {
    if (write !== undefined && this.#steps.length >= stepsMax) this.state = 'cut';
    else this.#steps.push({ ...step, at, write });
  }

  onFrame({ at, bytes, peer, direction }: ObservedFrame, { progress, writes }: TracedFrameContents): void {
    for (const { kind, position, write } of this.#ownWrites(writes))
      this.addStep(
        at,
        { kind: direction, peer, message: { kind, bytes, ...(position && { epoch: position.term }) } },
        write,
      );
    if (progress === undefined || direction === 'lost') return;
    const { group, index, kind, term } = progress;
    for (const [write, position] of this.#logged) {
      // Every later frame repeats the progress. A leader of another term may have another entry at that index.
      if (
        position.notified.has(kind + peer) ||
        position.group !== group ||
        position.term !== term ||
        position.index > index
      )
        continue;
      position.notified.add(kind + peer);
      this.addStep(at, { kind: direction, peer, message: { kind, bytes, epoch: term } }, write);
    }
  }

  onLogPersisted(at: number, writes: readonly TracedWrite[]): void {
    for (const { write } of this.#ownWrites(writes)) this.addStep(at, { kind: 'persisted' }, write);
  }

  onCommit(at: number, database: string): void {
    if (database !== this.#subject.database) return;
    const replication = this.#databases.replication(database);
    // Without a log, one commit makes a write durable and visible.
    const kind = usesLogReplication(replication) || replication.region !== undefined ? 'applied' : 'persisted';
    const revisions = this.#revisions();
    for (const revision of revisions) if (!this.#present.has(revision)) this.addStep(at, { kind }, revision);
    this.#present = new Set(revisions);
  }

  /** Picks the writes of the traced document, and remembers what they tell for later steps. */
  #ownWrites<Some extends TracedWrite>(writes: readonly Some[]): readonly Some[] {
    const replication = this.#databases.replication(this.#subject.database);
    const names = [replication.reference, 'identity' in replication && replication.identity];
    const own = writes.filter(({ database, id }) => id === this.#subject.document && names.includes(database));
    for (const { madeBy, position, write } of own) {
      if (madeBy !== undefined && madeBy !== write) this.#revisionByEdit.set(madeBy, write);
      if (position && !this.#logged.has(write)) this.#logged.set(write, { ...position, notified: new Set() });
    }
    return own;
  }

  #revisions(): readonly string[] {
    const { database, document } = this.#subject;
    if (!this.#databases.has(database)) return [];
    const head = readUnlessDamaged(() => this.#databases.get(database).preview((batch) => batch.head(document)));
    return head?.graph.nodes.map(({ revision }) => revision) ?? [];
  }
}
