/** Drives the production reader of a stream over the simulated network and disk. */

import { noMissingStreamDocuments } from '../../src/replication/multi-leader/core/database-copy-state.ts';
import type {
  MultiLeaderStreamEffect,
  MultiLeaderStreamEvent,
} from '../../src/replication/multi-leader/core/stream-model.ts';
import { MultiLeaderStreamReader } from '../../src/replication/multi-leader/core/stream-reader.ts';
import { updateMissingDocuments } from '../../src/replication/replicator/core/missing-documents.ts';
import { microsecondsOf } from '../world.ts';
import { newsWaitMs, type StreamRegion, type StreamRunContext } from './region.ts';
import type { StreamReplica, StreamRevisions } from './replica.ts';

type Event = MultiLeaderStreamEvent<StreamRevisions>;
type Effect<Kind> = Extract<MultiLeaderStreamEffect<StreamRevisions>, { readonly kind: Kind }>;

const answerMsMax = newsWaitMs + 200;
const diskMsMax = 20;

export class SimulatedStreamLink {
  readonly source: StreamRegion;
  readonly target: StreamRegion;
  readonly reader: MultiLeaderStreamReader<StreamRevisions>;
  readonly #around: StreamRunContext;
  #writesEndAt = 0;

  constructor({ source, target }: Pick<SimulatedStreamLink, 'source' | 'target'>, around: StreamRunContext) {
    this.source = source;
    this.target = target;
    this.#around = around;
    const checkpointOf = (database: string) => {
      const replica = target.replicas.get(database);
      const saved = around.bug === 'checkpoint-unread' ? undefined : replica?.checkpoints.get(source.name);
      if (saved !== undefined && around.bug === 'missing-uncounted') return { ...saved, passedOver: 0 };
      return replica && (saved ?? { reach: undefined, passedOver: 0 });
    };
    this.reader = new MultiLeaderStreamReader({ pace: around.pace, checkpointOf }, this.#now);
    target.links.set(source.name, this);
    this.#tell({ kind: 'start' });
  }

  get isOpen(): boolean {
    return this.target.links.get(this.source.name) === this;
  }

  replaced(database: string): void {
    this.#tell({ kind: 'replaced', database });
  }

  get #now(): number {
    return this.#around.world.now() / 1_000;
  }

  #tell(event: Event): void {
    if (!this.isOpen) return;
    this.#around.world.note(`${this.target.name}<${this.source.name}`, event.kind, event);
    for (const effect of this.reader.step(event, this.#now)) this.#perform(effect);
  }

  #perform(effect: MultiLeaderStreamEffect<StreamRevisions>): void {
    this.#around.watch.effects[effect.kind] += 1;
    switch (effect.kind) {
      case 'wake':
        this.#after(effect.delayMs, () => this.#tell({ kind: 'woken', timer: effect.timer }));
        return;
      case 'ask':
        this.#request({ kind: 'no_news', reason: 'no answer' }, (answer) =>
          this.source.tellNews(effect.request, (news) => answer({ kind: 'news', news })),
        );
        return;
      case 'read':
        this.#request({ kind: 'failed', task: effect.task, reason: 'no answer' }, (answer) =>
          answer({ kind: 'read', task: effect.task, batch: this.source.read(effect.request) }),
        );
        return;
      case 'write':
        this.#write(effect);
        return;
      case 'save':
        this.#save(effect);
        return;
      case 'recheck':
        this.#recheck(effect);
        return;
      case 'reached':
        this.#around.watch.reached(this.target.name, this.#replica(effect.database), effect.sequence);
    }
  }

  /** Tells the reader the first answer, or `silence` if none comes in time. */
  #request(silence: Event, serve: (answer: (event: Event) => void) => void): void {
    const { network } = this.#around;
    const [here, there] = [this.target.name, this.source.name];
    let isOver = false;
    const end = (event: Event) => {
      if (isOver) return;
      isOver = true;
      this.#tell(event);
    };
    this.#after(answerMsMax, () => end(silence));
    network.send(here, there, () => serve((event) => network.send(there, here, () => end(event))));
  }

  #write({ batch: { rows }, database, task }: Effect<'write'>): void {
    const { bug, random, watch } = this.#around;
    const replica = this.#replica(database);
    const transferMs = rows.reduce((sum, row) => sum + (replica.has(row) ? 0 : row.transferMs), 0);
    const beginsAt = bug === 'one-write-at-a-time' ? Math.max(this.#now, this.#writesEndAt) : this.#now;
    this.#writesEndAt = beginsAt + transferMs + random.between(1, diskMsMax);
    watch.compared += rows.length;
    this.#after(this.#writesEndAt - this.#now, () => {
      const { isDiskFull } = this.target;
      const taken = isDiskFull ? random.sample(rows, rows.length >> 1) : rows;
      const { skipped, written } = this.#commit(replica, taken);
      const counts = { checked: rows.length, missing: written, written, passedOver: skipped.length };
      const hasFailed = isDiskFull && bug !== 'failed-write-counted';
      this.#tell(
        hasFailed ? { kind: 'failed', task, reason: 'full disk' } : { kind: 'written', task, counts, skipped },
      );
    });
  }

  #recheck({ database, ids, task }: Effect<'recheck'>): void {
    const replica = this.#replica(database);
    const failed = { kind: 'failed', task, reason: 'no answer' } as const;
    this.#request(failed, (answer) => {
      const offered = this.source.replicas.get(database);
      if (offered === undefined || this.target.isDiskFull) return answer(failed);
      const rows = offered.revisions().filter(({ id }) => ids?.includes(id) ?? true);
      const { end } = offered;
      this.#after(this.#around.random.between(1, 5 * diskMsMax), () => {
        const { skipped } = this.#commit(replica, rows);
        const reported = this.#around.bug === 'recheck-trusted' ? [] : skipped;
        answer({
          kind: 'rechecked',
          task,
          end,
          missing: updateMissingDocuments(noMissingStreamDocuments, { skipped: reported }),
        });
      });
    });
  }

  #commit(replica: StreamReplica, rows: StreamRevisions) {
    const refused = rows.filter((row) => this.target.refusedIds.includes(row.id) && !replica.has(row));
    const written = this.target.commit(
      replica,
      rows.filter((row) => !refused.includes(row)),
    );
    return { written, skipped: refused.map(({ id }) => ({ id, reason: 'refused' })) };
  }

  #save({ checkpoint, database, task }: Effect<'save'>): void {
    const { random, watch } = this.#around;
    const replica = this.#replica(database);
    watch.saved(this.target.name, replica, checkpoint);
    this.#after(random.between(1, diskMsMax), () => {
      const { isDiskFull } = this.target;
      if (!isDiskFull) replica.checkpoints.set(this.source.name, checkpoint);
      this.#tell(isDiskFull ? { kind: 'failed', task, reason: 'full disk' } : { kind: 'saved', task });
    });
  }

  #replica(database: string): StreamReplica {
    const replica = this.target.replicas.get(database);
    if (replica === undefined) throw new Error(`work for ${database}, which ${this.target.name} does not have`);
    return replica;
  }

  #after(delayMs: number, work: () => void): void {
    this.#around.world.after(microsecondsOf(delayMs), () => this.isOpen && work());
  }
}
