/**
 * Compares the replicas of all multi-leader databases before a node founds the group of its region. The founder's replicas become the
 * region's, so an odd copy there would replace the right ones. It runs beside `RegionManager`'s polls, because it may take minutes.
 */

import { usesPullReplication } from '../../../core/config/strategies.ts';
import { BackgroundTask, type NextTaskRun } from '../../../core/runtime/background-task.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { CompareDatabases } from '../../services/replica-check.ts';

export interface FoundingCheckContext {
  readonly databases: Databases;
  readonly clock: Clock;
  readonly log: Logger;
  readonly compareDatabases: CompareDatabases;
}

/** Nobody tells the node of a repair, so it compares again, for a tenth of its time at most. */
const pausePerWorkedMs = 10;
const pauseMsMin = 1_000;
/** A region must be able to form without a node that is lost. */
const triesWithGapsMax = 3;

export class FoundingCheck extends BackgroundTask {
  readonly #context: FoundingCheckContext;
  /** The databases that have not been found equal yet. Undefined: the node is not about to found a group. */
  #left: readonly string[] | undefined;
  #tries = 0;
  /** The node that is silent in a later try may be the one with the right copy. So these need a try without a gap. */
  readonly #onceDiffering = new Set<string>();

  constructor(context: FoundingCheckContext, onEqual: () => void) {
    const onFailure = (err: unknown) => context.log.error({ err }, 'a defect in the work on regions');
    super({ clock: context.clock, run: () => this.#compare(onEqual), onFailure, backoff: { firstMs: pauseMsMin } });
    this.#context = context;
  }

  /** The first call after {@link forget} begins the comparison. */
  areReplicasEqual(): boolean {
    const { databases } = this.#context;
    if (this.#left === undefined) {
      this.#left = databases.names().filter((name) => usesPullReplication(databases.replication(name)));
      this.#tries = 0;
      if (this.#left.length > 0) this.wake();
    }
    return this.#left.length === 0;
  }

  forget(): void {
    this.#left = undefined;
  }

  async #compare(onEqual: () => void): Promise<NextTaskRun | undefined> {
    const { clock, compareDatabases, log } = this.#context;
    const [left, beganMs] = [this.#left, clock.monotonic()];
    const isWanted = () => this.#left === left;
    const result = left && (await compareDatabases(left, { isWanted, signal: this.signal }));
    if (result === undefined || !isWanted()) return undefined;
    const differing = result.differing.map(({ database }) => database);
    const news = differing.filter((name) => !this.#onceDiffering.has(name));
    if (news.length > 0)
      log.warn({ databases: news.slice(0, 10) }, 'replicas differ, so no region forms: run "tercet check --repair"');
    for (const name of news) this.#onceDiffering.add(name);
    const isLastTry = ++this.#tries >= triesWithGapsMax;
    const unproved = [...result.gaps.keys()].filter((name) => !isLastTry || this.#onceDiffering.has(name));
    this.#left = [...new Set([...differing, ...unproved])];
    if (this.#left.length === 0) {
      this.#onceDiffering.clear();
      return void onEqual();
    }
    return { afterMs: Math.max(pauseMsMin, (clock.monotonic() - beganMs) * pausePerWorkedMs) };
  }
}
