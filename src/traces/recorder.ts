/** Keeps the recordings of this node. While one of them listens, it shows them the node's frames, its logs and its commits. */

import type { Databases } from '../database/databases.ts';
import type { WatchPersist } from '../log/group/replica.ts';
import { bytesIn } from '../peers/peer-frames.ts';
import type { TappedFrame, Wiretap } from '../peers/wiretap.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock } from '../runtime/ports.ts';
import type { Subject } from './core/trace.ts';
import { contentsOf, inEntries } from './frames.ts';
import { Recording } from './recording.ts';

const recordingsMax = 100;
/** Covers the usual time limit of an acknowledgement. The node reads each frame twice meanwhile. */
const listeningMs = 12_000;
const keptMs = 60_000;

export interface RecorderContext {
  readonly databases: Databases;
  readonly wiretap: Wiretap;
  readonly clock: Clock;
  readonly log: Log;
}

export class Recorder {
  readonly #context: RecorderContext;
  readonly #kept = new Map<string, { readonly recording: Recording; readonly forget: () => void }>();
  readonly #listening = new Set<Recording>();
  #stopCommits = () => {};

  constructor(context: RecorderContext) {
    this.#context = context;
  }

  /** Microseconds by the monotonic clock. */
  now(): number {
    return Math.round(this.#context.clock.monotonic() * 1_000);
  }

  find(id: string): Recording | undefined {
    return this.#kept.get(id)?.recording;
  }

  begin(id: string, subject: Subject): Recording {
    const { clock, databases, wiretap } = this.#context;
    const recording = new Recording(subject, databases);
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
      this.#stopCommits = databases.onCommit((name) => this.#show((each, at) => each.seeCommit(at, name)));
    }
    return recording;
  }

  close(): void {
    for (const { forget } of this.#kept.values()) forget();
  }

  readonly watchPersist: WatchPersist = (group, batch, settled) => {
    if (this.#listening.size === 0) return settled;
    return (error) => {
      const writes = once(() => batch.flatMap((each) => ('entries' in each ? inEntries(group, each.entries) : [])));
      if (error === undefined) this.#show((recording, at) => recording.seePersistedLog(at, writes()));
      settled(error);
    };
  };

  readonly #onFrame = (frame: TappedFrame): void => {
    const { peer, way } = frame;
    const contents = once(() => contentsOf(frame));
    this.#show((recording, at) => recording.seeFrame({ at, peer, way, bytes: bytesIn(frame.bytes) }, contents()));
  };

  /** This runs in the path of every write, so an error ends only the recording. */
  #show(see: (recording: Recording, at: number) => void): void {
    const at = this.now();
    for (const recording of this.#listening) {
      try {
        see(recording, at);
      } catch (error) {
        this.#context.log.warn({ err: error }, 'a trace ends early');
        recording.state = 'cut';
      }
      if (recording.state === 'cut') this.#end(recording, 'cut');
    }
  }

  #end(recording: Recording, state: 'ended' | 'cut'): void {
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
