/**
 * A client with a replica of its own, like PouchDB. It edits offline, and now and then copies in both directions, each time with
 * any node of a region. It knows trees alone, so it sees neither stamps nor the other parents of a merge.
 */

import { SimulatedClock } from '../clock.ts';
import type { SeededRandom } from '../random.ts';
import type { SimulatedWorld } from '../world.ts';
import { noRegionsCanary } from './canaries.ts';
import {
  applyCommand,
  editedRevision,
  emptyContent,
  join,
  type ReplicationEndpointNames,
  type SimulatedEdit,
  type SimulatedReplicaContent,
  type ToldRevision,
} from './content.ts';
import { replicatorOptions } from './pace.ts';
import { SimulatedReplication } from './replication.ts';
import { answerFrom, type SendRegionRequest } from './requests.ts';

export class ReplicatingPhone {
  readonly name: string;
  readonly #clock: SimulatedClock;
  readonly #random: SeededRandom;
  #content = emptyContent;
  #isSyncing = false;
  #syncs = 0;

  constructor(name: string, world: SimulatedWorld) {
    this.name = name;
    this.#clock = new SimulatedClock(world, 1);
    this.#random = world.random.fork(name);
  }

  get content(): SimulatedReplicaContent {
    return this.#content;
  }

  /** The number of syncs that have ended. */
  get syncs(): number {
    return this.#syncs;
  }

  edit(edit: SimulatedEdit): ToldRevision | undefined {
    const made = editedRevision(this.#content, edit, undefined);
    if (made !== undefined) this.#join([made]);
    return made;
  }

  /** Copies both ways, once. A failure leaves the rest for the next time. */
  sync(region: string, node: SendRegionRequest, done: () => void): void {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    this.#copy({ from: region, to: this.name }, node, this.ask, () =>
      this.#copy({ from: this.name, to: region }, this.ask, node, () => {
        this.#isSyncing = false;
        this.#syncs += 1;
        done();
      }),
    );
  }

  readonly ask: SendRegionRequest = (request, answer) => {
    switch (request.kind) {
      case 'commit':
        return answer({ kind: 'done' });
      case 'write':
        this.#join(request.revisions);
        return answer({ kind: 'done' });
      case 'save_checkpoint':
        this.#content = applyCommand(this.#content, { revisions: [], checkpoints: [request.saved] });
        return answer({ kind: 'done' });
      case 'edit':
        throw new Error('a phone edits its own replica');
      default:
        answer(answerFrom(this.#content, request));
    }
  };

  #copy(link: ReplicationEndpointNames, source: SendRegionRequest, target: SendRegionRequest, onEnd: () => void): void {
    const [clock, random] = [this.#clock, this.#random];
    const replicator = { ...replicatorOptions, continuous: false, failuresMax: 2 };
    new SimulatedReplication({
      link,
      source,
      target,
      replicator,
      clock,
      random,
      canary: noRegionsCanary,
      onEnd,
    }).start();
  }

  #join(revisions: readonly ToldRevision[]): void {
    for (const { parents: _, stamp: __, ...plain } of revisions) this.#content = join(this.#content, plain);
  }
}
