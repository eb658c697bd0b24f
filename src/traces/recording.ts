/** The steps of one document that this node sees while a write of it is traced. */

import { isLogged } from '../config/strategies.ts';
import type { Databases } from '../database/databases.ts';
import { unlessLost } from '../store/changed-on-disk.ts';
import type { NodeRecord, Sighting, Step, Subject } from './core/trace.ts';
import type { Contents, LogPlace, Write } from './frames.ts';

/** A document that many clients write at once fills this within the time of a trace. */
const sightingsMax = 1_000;

/** A frame passes this node. */
interface Passing {
  readonly at: number;
  readonly way: 'sent' | 'arrived' | 'lost';
  readonly peer: string;
  readonly bytes: number;
}

export class Recording {
  state: NodeRecord['state'] = 'listening';
  clocks: NodeRecord['clocks'];
  readonly #subject: Subject;
  readonly #databases: Databases;
  readonly #sightings: Sighting[] = [];
  /** The place of each revision in a log, and the peers that were told of its progress or have told of it. */
  readonly #logged = new Map<string, LogPlace & { readonly told: Set<string> }>();
  /** The revision that each forwarded edit has made. */
  readonly #made = new Map<string | undefined, string>();
  #present: ReadonlySet<string>;

  constructor(subject: Subject, databases: Databases) {
    this.#subject = subject;
    this.#databases = databases;
    this.#present = new Set(this.#revisions());
  }

  record(node: string): NodeRecord {
    const sightings = this.#sightings.map((each) => ({
      ...each,
      write: this.#made.get(each.write) ?? each.write,
    }));
    return { ...this.#subject, node, sightings, state: this.state, clocks: this.clocks };
  }

  note(at: number, step: Step, write?: string): void {
    if (write !== undefined && this.#sightings.length >= sightingsMax) this.state = 'cut';
    else this.#sightings.push({ ...step, at, write });
  }

  seeFrame({ at, bytes, peer, way }: Passing, { progress, writes }: Contents): void {
    for (const { kind, place, write } of this.#own(writes))
      this.note(at, { kind: way, peer, message: { kind, bytes, ...(place && { epoch: place.term }) } }, write);
    if (progress === undefined || way === 'lost') return;
    const { group, index, kind, term } = progress;
    for (const [write, place] of this.#logged) {
      // Every later frame repeats the progress. A leader of another term may have another entry at that place.
      if (place.told.has(kind + peer) || place.group !== group || place.term !== term || place.index > index) continue;
      place.told.add(kind + peer);
      this.note(at, { kind: way, peer, message: { kind, bytes, epoch: term } }, write);
    }
  }

  seePersistedLog(at: number, writes: readonly Write[]): void {
    for (const { write } of this.#own(writes)) this.note(at, { kind: 'persisted' }, write);
  }

  seeCommit(at: number, database: string): void {
    if (database !== this.#subject.database) return;
    const replication = this.#databases.replication(database);
    // Without a log, one commit makes a write durable and visible.
    const kind = isLogged(replication) || replication.region !== undefined ? 'applied' : 'persisted';
    const revisions = this.#revisions();
    for (const revision of revisions) if (!this.#present.has(revision)) this.note(at, { kind }, revision);
    this.#present = new Set(revisions);
  }

  /** Picks the writes of the traced document, and remembers what they tell for later steps. */
  #own<Some extends Write>(writes: readonly Some[]): readonly Some[] {
    const replication = this.#databases.replication(this.#subject.database);
    const names = [replication.reference, 'identity' in replication && replication.identity];
    const own = writes.filter(({ database, id }) => id === this.#subject.document && names.includes(database));
    for (const { madeBy, place, write } of own) {
      if (madeBy !== undefined && madeBy !== write) this.#made.set(madeBy, write);
      if (place && !this.#logged.has(write)) this.#logged.set(write, { ...place, told: new Set() });
    }
    return own;
  }

  #revisions(): readonly string[] {
    const { database, document } = this.#subject;
    if (!this.#databases.has(database)) return [];
    const head = unlessLost(() => this.#databases.get(database).preview((turn) => turn.head(document)));
    return head?.graph.nodes.map(({ revision }) => revision) ?? [];
  }
}
