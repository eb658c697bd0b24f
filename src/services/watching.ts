/** What operators see of a running cluster; src/overview and src/traces implement it. */

import type { ClusterEvent } from '../overview/core/events.ts';
import type { Overview } from '../overview/core/overview.ts';
import type { Shortfalls } from '../overview/core/shortfalls.ts';
import type { Step, Subject, Trace } from '../traces/core/trace.ts';

export interface ReportWish {
  /** The most databases whose ack policies each node lists. Undefined: all. */
  readonly limit?: number | undefined;
  /** How many of its last events each node adds. */
  readonly events?: number | undefined;
}

export interface ClusterEvents {
  /** The events after this one, oldest first. An unknown id gives all that are kept. */
  after(id: string | undefined): readonly ClusterEvent[];
  /** The returned function stops the calls. */
  onEvent(listener: () => void): () => void;
}

export interface Traces {
  /** Resolves with the id of a new trace, once all nodes that answer watch the document. */
  begin(subject: Subject): Promise<string>;
  /** Adds a step of the traced request at the present time. */
  note(id: string, step: Step): void;
  /** Undefined: the node that began the trace has forgotten it, or does not answer. */
  read(id: string): Promise<Trace | undefined>;
}

export interface Watching {
  overview(wish: ReportWish): Promise<Overview>;
  /** The databases that cannot be read or lack copies, by an overview of this moment. */
  shortfalls(): Promise<Shortfalls | undefined>;
  readonly events: ClusterEvents;
  /** Looks for changes that no part of the node announces. */
  look(): void;
}
