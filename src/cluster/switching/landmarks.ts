/**
 * Sets the landmarks of this node's feed in the base's (replication/former-feeds.ts). It reads the base's feed in order, and looks
 * up where each change is in its own. It stops at a change that is not here, and goes on from there the next time.
 */

import type { Database } from '../../database/database.ts';
import { addLandmark, type Landmark, thinned } from '../../replication/former-feeds.ts';
import { runInSlices } from '../../runtime/time-slices.ts';

const rowsMax = 1_000;
const comparing = "compares its feed with the base's";
const unreadable = "cannot read the base's feed";

export interface FeedPage {
  readonly rows: readonly (readonly [place: number, id: string, leaves: readonly string[]])[];
  /** The token for the next page. */
  readonly since: string;
}

/** Runs on the base. */
export async function readPage(base: Database, since: string): Promise<FeedPage> {
  const rows: FeedPage['rows'][number][] = [];
  let last = since;
  const tenant = `database:${base.name}` as const;
  for await (const batch of base.changes({ since, style: 'all_docs', limit: rowsMax, tenant })) {
    for (const { id, revisions, sequence } of batch.rows) rows.push([Number.parseInt(sequence, 10), id, revisions]);
    last = batch.lastSequence;
  }
  return { rows, since: last };
}

export class Landmarks {
  /** Why the switch has to wait. It stays undefined once the landmarks have come as far as they can. */
  hindrance: string | undefined = comparing;
  #all: readonly Landmark[] = [];
  #since = '0';
  #isReading = false;

  get isStuck(): boolean {
    return this.hindrance === unreadable;
  }

  get all(): readonly Landmark[] {
    return this.#all;
  }

  /** @param read undefined: the base does not answer, or the switch is over */
  async advance(own: Database, read: (since: string) => Promise<FeedPage | undefined>): Promise<void> {
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      for (let page = await read(this.#since); page !== undefined; page = await read(this.#since)) {
        const isHere = await runInSlices(`database:${own.name}`, this.#take(own, page));
        if (isHere) this.#since = page.since;
        const isNear = !isHere || page.rows.length < rowsMax;
        this.hindrance &&= isNear ? undefined : comparing;
        if (isNear) return;
      }
      this.hindrance &&= unreadable;
    } finally {
      this.#isReading = false;
    }
  }

  /** Returns whether all changes of the page are here. */
  *#take(own: Database, { rows }: FeedPage): Generator<void, boolean> {
    const landmarks = [...this.#all];
    let isHere = true;
    for (const [place, id, leaves] of rows) {
      if (place <= (landmarks.at(-1)?.[1] ?? 0)) continue;
      isHere = own.revisionsDifference(new Map([[id, leaves]])).size === 0;
      if (!isHere) break;
      // A document with a grave has no place. Every reader that may go on has seen its deletion.
      const here = own.preview((turn) => turn.head(id)?.sequence ?? 0);
      addLandmark(landmarks, [here, place]);
      yield;
    }
    this.#all = thinned(landmarks);
    return isHere;
  }
}
