/**
 * Maps the sequences of this node's changes feed to those of the base replica during a switch of replication strategy,
 * so that clients' checkpoints stay valid (replication/pre-switch-feeds.ts). switch-participant.ts runs it. It reads
 * the base's feed in order, stops at a change that is not here, and goes on from there the next time.
 */

import {
  addPreSwitchSequenceMapping,
  downsamplePreSwitchSequenceMappings,
  type PreSwitchSequenceMapping,
} from '../../../core/replication/pre-switch-feeds.ts';
import { runInTimeSlices } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';

const rowsMax = 1_000;
const comparing = "compares its feed with the base's";
const unreadable = "cannot read the base's feed";

export interface SwitchBaseReplicaFeedPage {
  readonly rows: readonly (readonly [place: number, id: string, leaves: readonly string[]])[];
  /** The token for the next page. */
  readonly since: string;
}

/** Runs on the base. */
export async function readSwitchBaseReplicaFeedPage(base: Database, since: string): Promise<SwitchBaseReplicaFeedPage> {
  const rows: SwitchBaseReplicaFeedPage['rows'][number][] = [];
  let last = since;
  const tenant = `database:${base.name}` as const;
  for await (const batch of base.changes({ since, style: 'all_docs', limit: rowsMax, tenant })) {
    for (const { id, revisions, sequence } of batch.rows) rows.push([Number.parseInt(sequence, 10), id, revisions]);
    last = batch.lastSequence;
  }
  return { rows, since: last };
}

export class StrategySwitchSequenceMapper {
  /** Why the switch has to wait. It stays undefined once the mappings have come as far as they can. */
  blocker: string | undefined = comparing;
  #mappings: readonly PreSwitchSequenceMapping[] = [];
  #since = '0';
  #isReading = false;

  get isStuck(): boolean {
    return this.blocker === unreadable;
  }

  get mappings(): readonly PreSwitchSequenceMapping[] {
    return this.#mappings;
  }

  /** @param read undefined: the base does not answer, or the switch is over */
  async advance(own: Database, read: (since: string) => Promise<SwitchBaseReplicaFeedPage | undefined>): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      for (let page = await read(this.#since); page !== undefined; page = await read(this.#since)) {
        const isHere = await runInTimeSlices(`database:${own.name}`, this.#mapPage(own, page));
        if (isHere) this.#since = page.since;
        const isNear = !isHere || page.rows.length < rowsMax;
        this.blocker &&= isNear ? undefined : comparing;
        if (isNear) return;
      }
      this.blocker &&= unreadable;
    } finally {
      this.#isReading = false;
    }
  }

  /** Returns whether all changes of the page are here. */
  *#mapPage(own: Database, { rows }: SwitchBaseReplicaFeedPage): Generator<void, boolean> {
    const mappings = [...this.#mappings];
    let isHere = true;
    for (const [baseSequence, id, leaves] of rows) {
      if (baseSequence <= (mappings.at(-1)?.[1] ?? 0)) continue;
      isHere = own.revisionsDifference(new Map([[id, leaves]])).size === 0;
      if (!isHere) break;
      // A document with a grave has no sequence. Every reader that may go on has seen its deletion.
      const ownSequence = own.preview((batch) => batch.head(id)?.sequence ?? 0);
      addPreSwitchSequenceMapping(mappings, [ownSequence, baseSequence]);
      yield;
    }
    this.#mappings = downsamplePreSwitchSequenceMappings(mappings);
    return isHere;
  }
}
