/** Stores a node's readiness stage across restarts. The bootstrapper advances it; the readiness gate reads it. */

import {
  initialReadinessStage,
  isNodeBootstrapStage,
  type NodeReadinessStage,
} from '../../../core/replication/readiness.ts';
import { appliedLogPositionKey, nodeBootstrapStageKey } from '../../../storage/store/keys.ts';
import type { KeyValueStore } from '../../../storage/store/store.ts';
import { clusterRaftGroupNumber } from '../../log/group/group-numbers.ts';

/** Call this before the cluster's log applies entries. Otherwise a crash would leave a disk that looks ready. */
export async function openReadinessStageTracker(
  store: KeyValueStore,
  { hasPeers }: { readonly hasPeers: boolean },
): Promise<ReadinessStageTracker> {
  const bytes = store.get(nodeBootstrapStageKey);
  const stored = bytes && (Buffer.from(bytes).toString() as NodeReadinessStage);
  const hasAppliedLog = store.get(appliedLogPositionKey(clusterRaftGroupNumber)) !== undefined;
  const stage = new ReadinessStageTracker(store, stored ?? 'whole');
  await stage.enter(initialReadinessStage({ stored, hasAppliedLog, hasPeers }));
  return stage;
}

export class ReadinessStageTracker {
  /** The data for which a node waits while it is copying, for people. */
  awaited: string | undefined;
  readonly #store: KeyValueStore;
  readonly #listeners: (() => void)[] = [];
  #current: NodeReadinessStage;

  /** Use {@link openReadinessStageTracker}. */
  constructor(store: KeyValueStore, stage: NodeReadinessStage) {
    this.#store = store;
    this.#current = stage;
  }

  get current(): NodeReadinessStage {
    return this.#current;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  async enter(stage: NodeReadinessStage): Promise<void> {
    if (stage === this.#current) return;
    if (isNodeBootstrapStage(stage))
      await this.#store.commit([{ kind: 'put', key: nodeBootstrapStageKey, value: Buffer.from(stage) }]);
    else if (isNodeBootstrapStage(this.#current))
      await this.#store.commit([{ kind: 'delete', key: nodeBootstrapStageKey }]);
    this.#current = stage;
    for (const listener of this.#listeners) listener();
  }
}
