/**
 * Records versions and authors in the history of a Yjs text that a person edits in the browser, for `SharedText`. A
 * person types in spans, and the first edit of a span makes a version of the text before it. So the end of a span needs
 * no write, and a closed tab loses no part of the history.
 */

import { type Doc, getState, type Snapshot, type Transaction } from 'yjs';
import {
  recordTextAuthorship,
  textAuthorshipRecordsOf,
  type YjsClockRange,
  yjsTextHistoryKey,
} from '../../../core/document/text/text-authorship.ts';
import {
  addTextHistoryVersion,
  listTextVersions,
  textAtVersion,
  textFieldAtYjsSnapshot,
} from '../../../core/document/text/text-versions.ts';
import { writeAsDeterministicYjsClient } from '../../../core/document/text/yjs-snapshots.ts';
import { portableDigest128 } from '../../client/ids/sha256.ts';

const typingSpanMs = 60_000;
/** A longer deletion begins a typing span, so that the history has the deleted words even when they were just typed. */
const correctionLengthMax = 20;

/** The origin of a transaction that brings a version back. */
export class TextRestoreTransactionOrigin {
  readonly restoresMs: number;

  constructor(timeMs: number) {
    this.restoresMs = timeMs;
  }
}

export class TextAuthorshipRecorder {
  readonly #doc: Doc;
  readonly #author: () => string;
  #typingSpanEndMs = 0;
  /** No version has this editor's characters from this clock on. Their deletion never shows, so it needs no signature. */
  #freshFrom = 0;

  constructor(doc: Doc, author: () => string) {
    this.#doc = doc;
    this.#author = author;
    doc.getArray(yjsTextHistoryKey).observe((_, { local }) => {
      if (!local) this.#freshFrom = getState(doc.store, doc.clientID);
    });
  }

  /** @param before the state without this edit */
  edited({ deleteSet, origin }: Transaction, before: Snapshot): 'begins' | 'continues' {
    const own = this.#doc.clientID;
    const timeMs = Date.now();
    const restoring = origin instanceof TextRestoreTransactionOrigin ? origin : undefined;
    const spans = [...deleteSet.clients].flatMap(([client, ranges]) =>
      ranges.map(({ clock, len }): YjsClockRange => [client, clock, len]),
    );
    const length = spans.reduce((sum, span) => sum + span[2], 0);
    const begins = restoring !== undefined || timeMs >= this.#typingSpanEndMs || length > correctionLengthMax;
    if (begins) {
      this.#keepVersion(before, timeMs);
      this.#typingSpanEndMs = restoring ? 0 : timeMs + typingSpanMs;
      this.#freshFrom = before.sv.get(own) ?? 0;
    }
    const deleted = spans.filter(([client, clock]) => client !== own || clock < this.#freshFrom);
    if (begins || deleted.length > 0)
      recordTextAuthorship(this.#doc, { by: this.#author(), timeMs, deleted, ...restoring });
    return begins ? 'begins' : 'continues';
  }

  #keepVersion(state: Snapshot, nowMs: number): void {
    const doc = this.#doc;
    const times = listTextVersions(doc).flatMap(({ timeMs }) => timeMs ?? []);
    if (textFieldAtYjsSnapshot(doc, state) === textAtVersion(doc, times.length)) return;
    const signedMs = textAuthorshipRecordsOf(doc).reduce((latest, { timeMs }) => Math.max(latest, timeMs), 0);
    // Versions are in the order of their times, and the clock of this device may be behind.
    const timeMs = Math.max(signedMs || nowMs, (times.at(-1) ?? 0) + 1);
    // The writer of a version counts as no author, so it needs a number of its own.
    const writer = portableDigest128(new TextEncoder().encode(`${doc.clientID} ${times.length}`));
    writeAsDeterministicYjsClient(doc, writer, () =>
      addTextHistoryVersion(doc, { by: [], timeMs, nameOf: () => undefined }, state),
    );
  }
}
