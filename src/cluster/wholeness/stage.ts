/** How far this node is on its way to having all data. The disk remembers the stage while the node is being filled. */

import { clusterGroup } from '../../log/group/kinds.ts';
import { firstStage, isFilling, type Stage } from '../../replication/wholeness.ts';
import { appliedKeyOf, stageKey } from '../../store/keys.ts';
import type { Store } from '../../store/store.ts';

/** Call this before the cluster's log applies entries. Otherwise a crash would leave a disk that looks whole. */
export async function openStage(store: Store, { hasPeers }: { readonly hasPeers: boolean }): Promise<NodeStage> {
  const bytes = store.get(stageKey);
  const stored = bytes && (Buffer.from(bytes).toString() as Stage);
  const hasAppliedLog = store.get(appliedKeyOf(clusterGroup)) !== undefined;
  const stage = new NodeStage(store, stored ?? 'whole');
  await stage.enter(firstStage({ stored, hasAppliedLog, hasPeers }));
  return stage;
}

export class NodeStage {
  /** The data for which a node waits while it is copying, for people. */
  awaited: string | undefined;
  readonly #store: Store;
  readonly #listeners: (() => void)[] = [];
  #now: Stage;

  /** Use {@link openStage}. */
  constructor(store: Store, stage: Stage) {
    this.#store = store;
    this.#now = stage;
  }

  get now(): Stage {
    return this.#now;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  async enter(stage: Stage): Promise<void> {
    if (stage === this.#now) return;
    if (isFilling(stage)) await this.#store.commit([{ kind: 'put', key: stageKey, value: Buffer.from(stage) }]);
    else if (isFilling(this.#now)) await this.#store.commit([{ kind: 'delete', key: stageKey }]);
    this.#now = stage;
    for (const listener of this.#listeners) listener();
  }
}
