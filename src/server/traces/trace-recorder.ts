/**
 * Keeps a node's recordings of traced writes for write-tracer.ts, and feeds them peer frames, log writes and commits.
 */

import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { TracedDocument } from '../../core/traces/trace.ts';
import type { LogPersistObserver } from '../../replication/log/group/replica.ts';
import { messageByteLength } from '../../replication/peers/peer-frames.ts';
import type { PeerWiretap, TappedPeerFrame } from '../../replication/peers/wiretap.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { ActiveWriteTrace } from './trace-recording.ts';
import { decodeTracedFrame, tracedWritesInLogEntries } from './traced-frames.ts';

const recordingsMax = 100;
/** Covers the usual time limit of an acknowledgement. The node reads each frame twice meanwhile. */
const listeningMs = 12_000;
const keptMs = 60_000;

export interface NodeWriteTraceRecorderContext {
  readonly databases: Databases;
  readonly wiretap: PeerWiretap;
  readonly clock: Clock;
  readonly log: Logger;
}

export class NodeWriteTraceRecorder {
  readonly #context: NodeWriteTraceRecorderContext;
  readonly #kept = new Map<string, { readonly recording: ActiveWriteTrace; readonly forget: () => void }>();
  readonly #listening = new Set<ActiveWriteTrace>();
  #stopCommits = () => {};

  constructor(context: NodeWriteTraceRecorderContext) {
    this.#context = context;
  }

  /** Microseconds by the monotonic clock. */
  now(): number {
    return Math.round(this.#context.clock.monotonic() * 1_000);
  }

  find(id: string): ActiveWriteTrace | undefined {
    return this.#kept.get(id)?.recording;
  }

  begin(id: string, subject: TracedDocument): ActiveWriteTrace {
    const { clock, databases, wiretap } = this.#context;
    const recording = new ActiveWriteTrace(subject, databases);
    const forget = () => {
      for (const cancel of timers) cancel();
      this.#end(recording, 'ended');
      this.#kept.delete(id);
    };
    const timers = [clock.after(listeningMs, () => this.#end(recording, 'ended')), clock.after(keptMs, forget)];
    if (this.#kept.size === recordingsMax) this.#kept.values().next().value?.forget();
    this.#kept.set(id, { recording, forget });
    if (this.#listening.add(recording).size === 1) {
      wiretap.listener = this.#onFrame;
      this.#stopCommits = databases.onCommit((name) => this.#notifyRecordings((each, at) => each.onCommit(at, name)));
    }
    return recording;
  }

  close(): void {
    for (const { forget } of this.#kept.values()) forget();
  }

  readonly watchPersist: LogPersistObserver = (group, batch, onPersisted) => {
    if (this.#listening.size === 0) return onPersisted;
    return (error) => {
      const writes = once(() =>
        batch.flatMap((each) => ('entries' in each ? tracedWritesInLogEntries(group, each.entries) : [])),
      );
      if (error === undefined) this.#notifyRecordings((recording, at) => recording.onLogPersisted(at, writes()));
      onPersisted(error);
    };
  };

  readonly #onFrame = (frame: TappedPeerFrame): void => {
    const { peer, direction } = frame;
    const contents = once(() => decodeTracedFrame(frame));
    this.#notifyRecordings((recording, at) =>
      recording.onFrame({ at, peer, direction, bytes: messageByteLength(frame.bytes) }, contents()),
    );
  };

  /** This runs in the path of every write, so an error ends only the recording. */
  #notifyRecordings(notify: (recording: ActiveWriteTrace, at: number) => void): void {
    const at = this.now();
    for (const recording of this.#listening) {
      try {
        notify(recording, at);
      } catch (error) {
        this.#context.log.warn({ err: error }, 'a trace ends early');
        recording.state = 'cut';
      }
      if (recording.state === 'cut') this.#end(recording, 'cut');
    }
  }

  #end(recording: ActiveWriteTrace, state: 'ended' | 'cut'): void {
    if (!this.#listening.delete(recording)) return;
    recording.state = state;
    if (this.#listening.size > 0) return;
    this.#context.wiretap.listener = undefined;
    this.#stopCommits();
  }
}

function once<Value>(make: () => Value): () => Value {
  let value: Value | undefined;
  return () => {
    value ??= make();
    return value;
  };
}
