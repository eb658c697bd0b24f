/**
 * Writes the history of a text on a device. A person types in stretches, and the first edit of a stretch makes a version of the
 * text before it. So the end of a stretch needs no write, and a closed tab loses no part of the history.
 */

import { type Doc, getState, type Snapshot, type Transaction } from 'yjs';
import { digest128 } from '../../client/sha256.ts';
import { addVersion, textAt, versionsOf } from '../../document/text/live-history.ts';
import { textWith } from '../../document/text/live-text.ts';
import { historyName, type Span, sign, signaturesOf } from '../../document/text/signatures.ts';
import { writeAs } from '../../document/text/text-states.ts';

const stretchMs = 60_000;
/** A longer deletion begins a stretch, so that the history has the deleted words even when they were just typed. */
const correctionLengthMax = 20;

/** The origin of a transaction that brings a version back. */
export class Restoring {
  readonly restoresMs: number;

  constructor(timeMs: number) {
    this.restoresMs = timeMs;
  }
}

export class Signing {
  readonly #doc: Doc;
  readonly #author: () => string;
  #stretchEndMs = 0;
  /** No version has this editor's characters from this clock on. Their deletion never shows, so it needs no signature. */
  #freshFrom = 0;

  constructor(doc: Doc, author: () => string) {
    this.#doc = doc;
    this.#author = author;
    doc.getArray(historyName).observe((_, { local }) => {
      if (!local) this.#freshFrom = getState(doc.store, doc.clientID);
    });
  }

  /** @param before the state without this edit */
  edited({ deleteSet, origin }: Transaction, before: Snapshot): 'begins' | 'continues' {
    const own = this.#doc.clientID;
    const timeMs = Date.now();
    const restoring = origin instanceof Restoring ? origin : undefined;
    const spans = [...deleteSet.clients].flatMap(([client, ranges]) =>
      ranges.map(({ clock, len }): Span => [client, clock, len]),
    );
    const length = spans.reduce((sum, span) => sum + span[2], 0);
    const begins = restoring !== undefined || timeMs >= this.#stretchEndMs || length > correctionLengthMax;
    if (begins) {
      this.#keepVersion(before, timeMs);
      this.#stretchEndMs = restoring ? 0 : timeMs + stretchMs;
      this.#freshFrom = before.sv.get(own) ?? 0;
    }
    const deleted = spans.filter(([client, clock]) => client !== own || clock < this.#freshFrom);
    if (begins || deleted.length > 0) sign(this.#doc, { by: this.#author(), timeMs, deleted, ...restoring });
    return begins ? 'begins' : 'continues';
  }

  #keepVersion(state: Snapshot, nowMs: number): void {
    const doc = this.#doc;
    const times = versionsOf(doc).flatMap(({ timeMs }) => timeMs ?? []);
    if (textWith(doc, state) === textAt(doc, times.length)) return;
    const signedMs = signaturesOf(doc).reduce((latest, { timeMs }) => Math.max(latest, timeMs), 0);
    // Versions are in the order of their times, and the clock of this device may be behind.
    const timeMs = Math.max(signedMs || nowMs, (times.at(-1) ?? 0) + 1);
    // The writer of a version counts as no author, so it needs a number of its own.
    const writer = digest128(new TextEncoder().encode(`${doc.clientID} ${times.length}`));
    writeAs(doc, writer, () => addVersion(doc, { by: [], timeMs, nameOf: () => undefined }, state));
  }
}
