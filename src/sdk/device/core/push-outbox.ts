/**
 * Chooses the unsent edits for the next push request of the browser's offline replica (sync/pushing.ts), so that a
 * large or failing edit delays no other one.
 *
 * Small edits that have not failed go in the foreground, oldest first. All others go in background requests: large ones
 * alone, and failed ones after a pause. When a whole request fails, one of its documents may be the cause. They then go in halves,
 * until each has passed or has failed alone.
 */

import { type DeviceDocumentEntry, hasUnsentRevisions } from './document-entry.ts';
import { estimateDeviceEntryLength, sequenceOfStoredEntry } from './pages.ts';
import type { DocumentPushOffer, PushRefusal } from './push-offers.ts';
import { syncBackOffMs } from './sync-schedule.ts';

interface Delay extends PushRefusal {
  readonly id: string;
  /** A later edit may have removed the cause, and goes in the foreground. */
  readonly key: string;
  /** The greatest number of documents in its next request. */
  readonly rowsMax: number;
  /** It failed with others, and goes again without a pause. */
  readonly isSuspect: boolean;
}

const documentsMax = 1_000;
const lengthMax = 500_000;
const foregroundLengthMax = 2_000_000;
/** A browser has six connections to a host. */
const backgroundRequestsMax = 2;
/** A proxy may refuse a file for days. Its pause grows until the retries take only this much of the person's line. */
const retryBytesPerMs = 16;

export function unsentEditsFingerprint({ id, unsent }: DeviceDocumentEntry | DocumentPushOffer): string {
  return `${unsent} ${id}`;
}

export function unsentContentBytesOf(offers: readonly DocumentPushOffer[]): number {
  const stubs = offers.flatMap(({ revisions }) => revisions.flatMap(({ attachments = [] }) => attachments));
  return stubs.reduce((sum, { length, revpos }) => sum + (revpos ? 0 : length), 0);
}

export class PushOutbox {
  /** The oldest failure first. */
  readonly delays = new Map<string, Delay>();
  /** The ids of each background request in flight. */
  readonly background = new Set<readonly string[]>();
  restEndMs = 0;
  #failures = 0;

  next(
    entries: readonly DeviceDocumentEntry[],
    ms: number,
  ): [foreground: DeviceDocumentEntry[], background: DeviceDocumentEntry[]] {
    const inFlight = new Set([...this.background].flat());
    const fresh = new Map(
      entries
        .filter((entry) => hasUnsentRevisions(entry) && !entry.cut && !inFlight.has(entry.id))
        .map((entry) => [entry.id, entry]),
    );
    const due: DeviceDocumentEntry[] = [];
    let rowsMax = documentsMax;
    for (const { id, key, ...delay } of this.delays.values()) {
      const entry = fresh.get(id);
      if (!entry && !inFlight.has(id)) this.delays.delete(id);
      if (!entry || unsentEditsFingerprint(entry) !== key) continue;
      fresh.delete(id);
      if (!delay.isSuspect && ms < this.restEndMs) continue;
      if (due.length < Math.min(rowsMax, delay.rowsMax)) {
        due.push(entry);
        rowsMax = Math.min(rowsMax, delay.rowsMax);
      }
    }
    const oldestFirst = [...fresh.values()].sort((a, b) => sequenceOfStoredEntry(a) - sequenceOfStoredEntry(b));
    const large = oldestFirst.find((entry) => offerBytesOf(entry) > foregroundLengthMax);
    const foreground = oldestFirst.filter((entry) => offerBytesOf(entry) <= foregroundLengthMax);
    return [
      takeBatch(foreground),
      this.background.size >= backgroundRequestsMax ? [] : large ? [large] : takeBatch(due),
    ];
  }

  /** @param isWhole the request has failed, and not a row of its answer */
  failed(offers: readonly DocumentPushOffer[], { error, reason }: PushRefusal, isWhole: boolean): void {
    const rowsMax = isWhole ? Math.ceil(offers.length / 2) : documentsMax;
    for (const offer of offers) {
      const { id } = offer;
      this.delays.delete(id);
      this.delays.set(id, {
        id,
        error,
        reason,
        key: unsentEditsFingerprint(offer),
        rowsMax,
        isSuspect: isWhole && offers.length > 1,
      });
    }
  }

  /** A request has ended. A deletion in it may have freed space in a full database. */
  ended(offers: readonly DocumentPushOffer[], ms: number): void {
    const hasFailed = offers.some(({ id }) => this.delays.get(id)?.isSuspect === false);
    if (hasFailed && ms >= this.restEndMs)
      this.restEndMs = ms + syncBackOffMs(this.#failures++, unsentContentBytesOf(offers) / retryBytesPerMs);
    // All delayed edits share the pause, so it is long only while all of them wait for a proxy.
    if ([...this.delays.values()].some(({ error }) => error !== 'proxy'))
      this.restEndMs = Math.min(this.restEndMs, ms + syncBackOffMs(this.#failures));
    const hasDeleted = !hasFailed && offers.some(({ revisions }) => revisions.some(({ deleted }) => deleted));
    if (hasDeleted || this.delays.size === 0) this.restEndMs = this.#failures = 0;
  }
}

/** Deletions always go along, because they free space in a full database. */
function takeBatch(entries: readonly DeviceDocumentEntry[]): DeviceDocumentEntry[] {
  let length = 0;
  return entries.slice(0, documentsMax).filter((entry) => {
    const fits = length === 0 || length + offerBytesOf(entry) < lengthMax;
    length += offerBytesOf(entry);
    return fits || !entry.sides;
  });
}

function offerBytesOf(entry: DeviceDocumentEntry): number {
  const stubs = entry.versions.flatMap(({ attachments = [] }) => attachments);
  // An attachment has no `revpos` until a node has shown it.
  const contents = new Map(stubs.map(({ blob, length, revpos }) => [blob, revpos ? 0 : length]));
  return [...contents.values()].reduce((sum, length) => sum + length, estimateDeviceEntryLength(entry));
}
