/** Gives node.ts the clock, randomness, log, store and network of its machine. Tests pass in simulated machines. */

import { randomUUID } from 'node:crypto';
import type { Agent } from 'node:http';
import { setImmediate as nextTick } from 'node:timers/promises';
import type { NodeSettings, OpenOptions } from '../../core/config/config.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import { createLogger } from '../../core/runtime/pino-logger.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { systemRandom } from '../../core/runtime/system-random.ts';
import { packageVersion } from '../../core/runtime/version.ts';
import type { ObjectStore } from '../../storage/objects/object-store.ts';
import { type DiskDamageEvent, type LevelDbStore, openLevelDbStore } from '../../storage/store/leveldb-store.ts';
import { createMemoryStore } from '../../storage/store/memory-store.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';
import type { HttpApp } from '../http/app.ts';
import type { SocketLikeStream } from '../http/exchange/client-connection.ts';

export type NodeKeyValueStore = KeyValueStore &
  Pick<LevelDbStore, 'identity'> &
  Partial<Pick<LevelDbStore, 'raiseToBucketFormat' | 'rewrite'>>;

export interface NodePlatform {
  readonly clock: Clock;
  readonly random: RandomSource;
  openLog(settings: NodeSettings): Logger;
  openStore(settings: NodeSettings, log: Logger): Promise<NodeKeyValueStore>;
  /** Undefined: the node opens the bucket that its options name. */
  readonly openBucket?: ((location: string) => ObjectStore) | undefined;
  /** Undefined: the indexes are in the data directory, or in memory. */
  readonly indexDirectory?: string;
  /** Undefined: the node uses the sockets of the system. */
  readonly network?: {
    /** Makes the connections to other servers. */
    readonly agent: Agent;
    /** Opens the node's port. The returned function closes it, with its connections. */
    listen(accept: (socket: SocketLikeStream) => void): () => void;
  };
}

const thisMachine: NodePlatform = {
  clock: systemClock,
  random: systemRandom,
  openLog: ({ logLevel, name }) => createLogger(logLevel, name),
  openStore,
};

/** The key is a symbol, so that the option is no part of the package's API. */
const machineKey = Symbol('machine');
type OptionsWithMachine = OpenOptions & { readonly [machineKey]?: NodePlatform };

/** Options for `openNode` that run the node on the given machine. */
export function withNodePlatform(machine: NodePlatform, options: OpenOptions): OptionsWithMachine {
  return { ...options, [machineKey]: machine };
}

export function nodePlatformOf(options: OptionsWithMachine): NodePlatform {
  return options[machineKey] ?? thisMachine;
}

/** The app's port in the network of the machine. */
export function createHttpPortListener({ network }: NodePlatform, app: HttpApp): Pick<HttpApp, 'listen' | 'close'> {
  if (network === undefined) return app;
  let closePort: (() => void) | undefined;
  return {
    listen: async (_host, port) => {
      closePort = network.listen((socket) => app.server.accept(socket));
      return { port };
    },
    close: () => {
      closePort?.();
      return app.close();
    },
  };
}

async function openStore({ dataDirectory, isInMemory }: NodeSettings, log: Logger): Promise<NodeKeyValueStore> {
  // A commit takes a tick of the event loop, so that a loop of writes lets timers run.
  if (isInMemory) return Object.assign(createMemoryStore({ sync: () => nextTick() }), { identity: randomUUID() });
  // LevelDB calls `fsync`, which on macOS leaves the data in the drive's cache.
  if (process.platform === 'darwin')
    log.warn({}, 'on macOS a power cut can lose acknowledged writes, because the store does not use F_FULLFSYNC');
  return openLevelDbStore(dataDirectory, {
    createdBy: packageVersion,
    onDamage: (damage) => logDamage(log, damage),
    report: (what) => log.warn({ data: dataDirectory }, what),
    // A node that stops waits for its writes, but not for a long list, a backup or a comparison of replicas.
    interruptsReaders: true,
  });
}

function logDamage(log: Logger, damage: DiskDamageEvent): void {
  if (damage.kind === 'mended') {
    log.warn(damage, 'the disk had changed bytes; the node restored them from their checksums');
  } else log.error({ what: damage.what }, 'the disk changed data, which is lost on this node');
}
