/**
 * Copies of data directories, and the start of a node on such a copy:
 *
 *     beside the original    another machine, the same node: two processes would vote as one member
 *     in its place           a disk failed, and yesterday's copy was put back: votes and entries are forgotten
 *
 * Production code decides whether a copy may start (src/replication/cluster/copied-directory.ts). The operator follows docs/operating/backup.md: a
 * refused copy becomes a separate cluster, which this one never hears of, and a lost node starts with an empty directory.
 */

import { type DataDirectoryLocation, isDataDirectoryCopy } from '../src/replication/cluster/copied-directory.ts';
import type { SimulatedCluster } from './cluster.ts';
import type { SimulatedOperator } from './operator.ts';
import type { SeededRandom } from './random.ts';
import type { DiskCopy, SimulatedNode } from './simulated-node.ts';
import type { SimulatedWorld } from './world.ts';

export interface DiskCopyFaultsOptions {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly operator: SimulatedOperator;
  /** A planted bug: every copy starts, even if production code refuses it. */
  readonly startsCopies: boolean;
}

export class DiskCopyFaults {
  readonly #options: DiskCopyFaultsOptions;
  readonly #random: SeededRandom;
  readonly #kept = new Map<string, DiskCopy>();

  constructor(options: DiskCopyFaultsOptions) {
    this.#options = options;
    this.#random = options.world.random.fork('copies');
  }

  /** Takes a copy of a node's disk, or starts the copy that exists. */
  strike(node: SimulatedNode, later: (heal: () => void) => void): void {
    const copy = this.#kept.get(node.name);
    if (copy === undefined || this.#random.chance(0.3)) this.#kept.set(node.name, node.copyDisk());
    else if (this.#random.chance(0.5)) this.#startBeside(node, copy, later);
    else this.#startInPlace(node, copy, later);
  }

  #startBeside(node: SimulatedNode, copy: DiskCopy, later: (heal: () => void) => void): void {
    const [before, now] = [placeOf(node.name, 1), placeOf(`copy of ${node.name}`, 2)];
    if (!this.#mayStart(node, { before, now })) return;
    // Other nodes speak with one process of a name at a time, so the copy runs first, and then the original again.
    node.crash();
    const original = node.copyDisk();
    node.putBack(copy);
    node.start();
    later(() => {
      node.putBack(original);
      node.start();
    });
  }

  #startInPlace(node: SimulatedNode, copy: DiskCopy, later: (heal: () => void) => void): void {
    const { cluster, operator } = this.#options;
    const rest = cluster.nodes.filter((other) => other !== node).map(({ id }) => id);
    if (!operator.isIdle() || cluster.hasStaleMember() || !cluster.isMajority(rest)) return;
    const [before, now] = [placeOf(node.name, 1), placeOf(node.name, 2)];
    if (this.#mayStart(node, { before, now })) cluster.putBack(node, copy);
    else {
      cluster.wipe(node);
      operator.takeIn([node]);
    }
    later(() => node.start());
  }

  #mayStart(
    { id }: SimulatedNode,
    places: { readonly before: DataDirectoryLocation; readonly now: DataDirectoryLocation },
  ): boolean {
    const isRefused = isDataDirectoryCopy({ ...places, isAtOldPath: true });
    this.#options.world.note(id, 'copy started', { host: places.now.host, isRefused });
    return !isRefused || this.#options.startsCopies;
  }
}

function placeOf(host: string, disk: number): DataDirectoryLocation {
  return { path: '/data', host, inode: `${disk}`, store: { inode: `${disk}`, bornAt: `${disk}` } };
}
