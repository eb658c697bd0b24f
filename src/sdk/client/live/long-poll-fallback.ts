/**
 * Chooses between a stream and long polls (core/sync/long-polls.ts), for the connections on which clients, devices and workers wait.
 * A proxy or a virus scanner may hold an answer back, with or without its headers, until it is complete or fills a buffer.
 *
 * Each request asks for a probe: a heartbeat as soon as the answer is quiet. A buffer lets no heartbeat through by itself, so a
 * heartbeat with a pause behind it proves that answers flow. A stream that has been silent for too long without this proof
 * gives way to polls. Its pauses add up, because a busy stream fills the buffer again and again.
 * Polls carry the probe too. So streams come back by themselves after a slow moment, and on another network.
 *
 * Nodes up to 0.5.0 know neither parameter, and answer a poll with a stream.
 */

import type { LongPollContinuations, LongPollEndLine } from '../../../core/sync/long-polls.ts';
import { readResponseLines } from '../requests/response-lines.ts';
import { onAbort } from '../requests/waiting.ts';

/** A node sends its probe within a second. The rest is for a slow link. */
const probeMsMax = 5_000;
/** The pieces of an answer that a proxy has held back follow each other faster. */
const pauseMs = 250;
/** A stream that flows pauses at most this long while its probe is due. */
const flowingPauseMsMax = 1_000;
const lineFeed = 10;

export interface WaitTiming {
  readonly heartbeatMs: number;
  /** The longest wait of one poll. */
  readonly pollMs: number;
  /** After this time polls begin anew, as a stream does. */
  readonly renewalMs: number;
}

export interface WaitRequest<Line> {
  readonly query: { readonly heartbeat: number; readonly probe: true; readonly longpoll?: number };
  /** Undefined for a stream. */
  readonly continuations: LongPollContinuations | undefined;
  /** Gives undefined for the end of a poll, and nothing for a heartbeat. */
  read(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Line | undefined>;
}

export class LongPollFallback {
  /** How long the last request has taken, if it was a poll that has succeeded. */
  polledMs = 0;
  readonly #timing: WaitTiming;
  #isBuffered = false;
  #continuations: LongPollContinuations = {};
  #renewAtMs = 0;

  constructor(timing: WaitTiming) {
    this.#timing = timing;
  }

  /** The next poll then tells of every database, as a new stream does. */
  restart(): void {
    this.polledMs = 0;
    this.#continuations = {};
    this.#renewAtMs = performance.now() + this.#timing.renewalMs;
  }

  /**
   * Gives the items of one request, which is a stream or a poll.
   * @param onBuffered has to abort the signal, and call this method again
   */
  async *request<Line extends object, Item>(
    signal: AbortSignal,
    onBuffered: () => void,
    send: (request: WaitRequest<Line>) => AsyncIterable<Item>,
  ): AsyncIterable<Item> {
    const { heartbeatMs, pollMs } = this.#timing;
    const isPoll = this.#isBuffered;
    const startMs = performance.now();
    this.polledMs = 0;
    if (!isPoll || startMs > this.#renewAtMs) this.restart();
    const continuations = this.#continuations;
    // The first poll does not wait, so that a node which is silent itself is given up in time.
    const longpoll = Object.keys(continuations).length > 0 ? pollMs : 0;
    let silenceMsMax = Math.min(probeMsMax, 2 * heartbeatMs);
    let isProven = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const after = (ms: number, step: () => void) => {
      clearTimeout(timer);
      if (!signal.aborted) timer = setTimeout(step, Math.max(0, ms));
    };
    const watchSilence = () => {
      if (isPoll) return clearTimeout(timer);
      after(silenceMsMax, () => {
        this.#isBuffered = true;
        onBuffered();
      });
    };
    const onFlowing = () => {
      this.#isBuffered = false;
      isProven = true;
      // The client replaces a broken connection within one request, and the new one may go through another network.
      silenceMsMax = 3 * heartbeatMs;
      watchSilence();
    };
    async function* watched(chunks: AsyncIterable<Uint8Array>) {
      let pausedAtMs = performance.now();
      for await (const chunk of chunks) {
        const silentMs = performance.now() - pausedAtMs;
        if (!isProven && silentMs > flowingPauseMsMax) silenceMsMax -= silentMs;
        const endsInHeartbeat = chunk.at(-1) === lineFeed && (chunk.at(-2) ?? lineFeed) === lineFeed;
        if (endsInHeartbeat) after(Math.min(pauseMs, heartbeatMs / 2), onFlowing);
        else watchSilence();
        yield chunk;
        pausedAtMs = performance.now();
      }
    }
    async function* read(chunks: AsyncIterable<Uint8Array>) {
      for await (const text of readResponseLines(watched(chunks))) {
        if (text === '') continue;
        const line: Line | LongPollEndLine = JSON.parse(text);
        const isEnd = 'continuation' in line;
        if (isEnd) continuations[line.node] = line.continuation;
        yield isEnd ? undefined : line;
      }
    }
    const release = onAbort(signal, () => clearTimeout(timer));
    watchSilence();
    try {
      const query = { heartbeat: heartbeatMs, probe: true, ...(isPoll && { longpoll }) } as const;
      yield* send({ query, continuations: isPoll ? continuations : undefined, read });
      if (isPoll && !signal.aborted) this.polledMs = performance.now() - startMs;
    } finally {
      clearTimeout(timer);
      release();
    }
  }
}
