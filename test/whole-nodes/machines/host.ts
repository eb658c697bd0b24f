/** One machine of the cluster: a disk that outlasts its processes, and at most one running node. */

import { join } from 'node:path';
import type { SeededRandom } from '../../../simulation/random.ts';
import type { Logger } from '../../../src/core/runtime/logger.ts';
import { type NodeOptions, openNode, type TercetNode } from '../../../src/node.ts';
import { withNodePlatform } from '../../../src/server/wiring/host-machine.ts';
import { bytesWrittenByOperations } from '../../../src/storage/database/storage/storage-usage.ts';
import type { KeyValueStore, StoreEntry, StoreOperation } from '../../../src/storage/store/store.ts';
import { clocksDifferMsMax } from '../model/documents.ts';
import type { Bucket } from './bucket.ts';
import { type Disk, LevelDbDisk, MemoryDisk } from './disks.ts';
import type { HeldTime } from './held-time.ts';
import type { Network } from './network.ts';

export interface Surroundings {
  readonly time: HeldTime;
  readonly network: Network;
  readonly random: SeededRandom;
  readonly bucket: Bucket;
  /** Whether nodes have the real store, and not the one in memory. */
  readonly hasLevelDb: boolean;
  /** For the files of indexes and stores. */
  readonly directory: string;
  readonly onLog: (host: string, level: keyof Logger, message: string, fields: object) => void;
}

interface Process {
  readonly node: Promise<TercetNode>;
  readonly ending: AbortController;
}

export class Host {
  readonly name: string;
  readonly url: string;
  readonly region: string | undefined;
  /** How often a node was started here. */
  starts = 0;
  kills = 0;
  /** The bytes that nodes have read by key or committed here. Unlike processor time, they are the same in every run. */
  storeTrafficBytes = 0;
  /** A write to a disk in memory takes up to so much longer. */
  extraSyncMs = 0;
  readonly #surroundings: Surroundings;
  readonly #random: SeededRandom;
  readonly #skewMs: number;
  readonly #closing: Promise<void>[] = [];
  #identity: string;
  #disk: Disk;
  #indexLosses = 0;
  #endOutage: (() => void) | undefined;
  #process: Process | undefined;
  #serving: { readonly node: TercetNode; readonly ended: AbortSignal } | undefined;

  constructor(name: string, region: string | undefined, surroundings: Surroundings) {
    this.name = name;
    this.url = `http://${name}.test:5984`;
    this.region = region;
    this.#surroundings = surroundings;
    this.#random = surroundings.random.fork(name);
    this.#skewMs = this.#random.between(-clocksDifferMsMax / 2, clocksDifferMsMax / 2);
    this.#identity = this.#random.hex(16);
    this.#disk = this.#emptyDisk();
  }

  /** The node that takes requests, with the signal of its end. */
  get serving() {
    return this.#serving;
  }

  /** The indexes are real files. They outlast a stop but no kill, because a killed node still has them open. */
  get indexDirectory(): string {
    return join(this.#surroundings.directory, `${this.name}-indexes-${this.#indexLosses}`);
  }

  /** Every key and value of the store, as of this moment. */
  records(): Promise<readonly StoreEntry[]> {
    return this.#disk.records();
  }

  /** Changes records behind the back of the node, with valid checksums. */
  async tamper(operations: readonly StoreOperation[]): Promise<void> {
    await (await this.#disk.open()).commit(operations);
  }

  async start(options: Omit<NodeOptions, 'dataDirectory'>): Promise<void> {
    const { bucket, network, onLog, time } = this.#surroundings;
    const { name, region, url } = this;
    const [identity, disk] = [this.#identity, this.#disk];
    const ending = new AbortController();
    const ended = ending.signal;
    const logAt = (level: keyof Logger) => (fields: object, message: string) =>
      void (ended.aborted || onLog(name, level, message, fields));
    const machine = {
      clock: { after: time.after, monotonic: time.monotonic, now: () => time.now() + this.#skewMs },
      random: this.#random.fork(`start ${++this.starts}`),
      network: network.attach(new URL(url).hostname, ended),
      openLog: () => ({ info: logAt('info'), warn: logAt('warn'), error: logAt('error') }),
      openBucket: () => bucket.reachedFrom(name, ended),
      indexDirectory: this.indexDirectory,
      openStore: () => disk.open().then((store) => Object.assign(store, { identity }, this.#counting(store))),
    };
    const node = openNode(
      withNodePlatform(machine, {
        ...options,
        name,
        listen: new URL(url).host,
        memory: true,
        ...(region && { region }),
      }),
    );
    this.#process = { node, ending };
    try {
      this.#serving = { node: await node, ended };
      this.#endOutage?.();
    } catch (error) {
      await disk.release();
      throw error;
    }
  }

  /** As by SIGTERM. */
  async stop(): Promise<void> {
    this.#endOutage = this.#surroundings.network.onOutage?.();
    await (await this.#process!.node).close();
    this.#endProcess();
    await this.#disk.release();
  }

  /** The disk keeps only what it had confirmed. */
  async kill(): Promise<void> {
    this.#endOutage = this.#surroundings.network.onOutage?.();
    this.kills += 1;
    this.#indexLosses += 1;
    const copy = this.#emptyDisk();
    const durable = this.records();
    this.#endProcess();
    const entries = await durable;
    await (await copy.open()).commit(entries.map((entry) => ({ kind: 'put', ...entry })));
    this.#disk = copy;
  }

  /** Only for a machine without a running node. */
  replaceDisk(): void {
    this.#indexLosses += 1;
    this.#closing.push(this.#disk.release());
    this.#identity = this.#random.hex(16);
    this.#disk = this.#emptyDisk();
  }

  /** Resolves when no node of this machine has a thread left. */
  async close(): Promise<void> {
    this.#endProcess();
    await Promise.all(this.#closing);
    await this.#disk.release();
  }

  /** No function can end a node at once. So it is cut off from the network, and then closes unseen. */
  #endProcess(): void {
    if (this.#process === undefined) return;
    const { ending, node } = this.#process;
    this.#process = this.#serving = undefined;
    ending.abort(new TypeError('fetch failed', { cause: new Error(`${this.name} has ended`) }));
    // `start` reports a node that did not open.
    this.#closing.push(
      node.then(
        (opened) => opened.close(),
        () => undefined,
      ),
    );
  }

  #counting(store: KeyValueStore): Pick<KeyValueStore, 'commit' | 'get'> {
    const [commit, get] = [store.commit.bind(store), store.get.bind(store)];
    return {
      commit: (operations, options) => {
        this.storeTrafficBytes += bytesWrittenByOperations(operations);
        return commit(operations, options);
      },
      get: (key) => {
        const value = get(key);
        this.storeTrafficBytes += value?.length ?? 0;
        return value;
      },
    };
  }

  #emptyDisk(): Disk {
    const { directory, hasLevelDb, time } = this.#surroundings;
    if (hasLevelDb) return new LevelDbDisk(directory);
    return new MemoryDisk({ clock: time, sync: () => time.wait(this.#random.between(1, 5 + this.extraSyncMs)) });
  }
}
