/** A phone's end of the waiting connection: the cores that take batches, with a simulated line and a storage that takes its time. */

import type { BatchApplier } from '../../src/sdk/device/core/batch-changes.ts';
import {
  type BatchScheduleEvent,
  type BatchStoreWork,
  type DeviceCursor,
  type DocumentDeltaBatch,
  initialBatchSchedule,
} from '../../src/sdk/device/core/batch-schedule.ts';
import type { DeviceDocumentEntry } from '../../src/sdk/device/core/document-entry.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { DeviceCore } from './canaries.ts';
import type { ObservedNodeState, SyncingPhone } from './phone.ts';

export class SimulatedBatchReceiver {
  isStoring = false;
  readonly #phone: SyncingPhone;
  readonly #world: SimulatedWorld;
  readonly #core: DeviceCore;
  readonly #random: SeededRandom;
  readonly #applier: BatchApplier;
  /** By the position of a batch. */
  readonly #states = new Map<string, ObservedNodeState>();
  #schedule = initialBatchSchedule;
  #lastArrival = 0;

  constructor(phone: SyncingPhone, world: SimulatedWorld, core: DeviceCore, random: SeededRandom) {
    this.#phone = phone;
    this.#world = world;
    this.#core = core;
    this.#random = random;
    this.#applier = new core.BatchApplier();
  }

  /** Lines keep their order. On a bad line, one may come twice or never, and the next connection names the database much later. */
  send(batch: DocumentDeltaBatch, state: ObservedNodeState): void {
    const phone = this.#phone;
    const random = this.#random;
    this.#states.set(batch.position, state);
    if (random.chance(phone.loss)) this.#after(random.between(1, 500), () => phone.step({ kind: 'due', work: 'pull' }));
    else
      for (let times = random.chance(phone.loss) ? 2 : 1; times > 0; times--) {
        const now = this.#world.now();
        this.#lastArrival = Math.max(this.#lastArrival + 1, now + microsecondsOf(random.between(1, 250)));
        this.#after((this.#lastArrival - now) / 1_000, () => this.step({ kind: 'arrived', batch }));
      }
  }

  written(entry: DeviceDocumentEntry): void {
    this.#applier.written(entry, this.#phone.writing.ms);
  }

  pulled(cursor: DeviceCursor | undefined): void {
    const { pages, writing } = this.#phone;
    this.step({ kind: 'pulled', cursor: this.#applier.pulled(pages, writing.ms) ? cursor : undefined });
  }

  step(event: BatchScheduleEvent): void {
    this.#world.note(this.#phone.name, event.kind, event.kind === 'arrived' ? event.batch.position : '');
    const { schedule, start } = this.#core.stepBatchSchedule(this.#schedule, event);
    this.#schedule = schedule;
    if (start?.kind === 'pull') this.#phone.step({ kind: 'due', work: 'pull' });
    else if (start) {
      this.isStoring = true;
      this.#after(this.#random.between(0, 40), () => this.#store(start));
    }
  }

  #store(work: BatchStoreWork): void {
    const phone = this.#phone;
    const change = this.#applier.changeFrom(phone.pages, work, phone.writing);
    const isStored = change && phone.storeBatches(change, this.#states.get(work.batches.at(-1)!.position)!);
    if (isStored) this.#applier.stored(change);
    this.isStoring = false;
    this.step({ kind: isStored ? 'stored' : 'doubted' });
  }

  #after(ms: number, event: () => void): void {
    this.#world.after(microsecondsOf(ms), () => this.#phone.receiver === this && event());
  }
}
