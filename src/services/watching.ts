/** What operators see of a running cluster; src/overview implements it. */

import type { ClusterEvent } from '../overview/core/events.ts';
import type { Overview } from '../overview/core/overview.ts';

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

export interface Watching {
  overview(wish: ReportWish): Promise<Overview>;
  readonly events: ClusterEvents;
  /** Looks for changes that no part of the node announces. */
  look(): void;
}
