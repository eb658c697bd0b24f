/** What a node takes from the machine on which it runs. A test of whole nodes gives them other machines, whose time it holds. */

import { randomUUID } from 'node:crypto';
import type { Agent } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NodeSettings, OpenOptions } from '../config/config.ts';
import type { App } from '../http/app.ts';
import type { Transport } from '../http/exchange/client-connection.ts';
import type { Log } from '../runtime/log.ts';
import { createLog } from '../runtime/pino-log.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import { systemClock } from '../runtime/system-clock.ts';
import { systemRandom } from '../runtime/system-random.ts';
import { version } from '../runtime/version.ts';
import { type Damage, type LevelStore, openLevelStore } from '../store/level-store.ts';
import { createMemoryStore } from '../store/memory-store.ts';
import type { Store } from '../store/store.ts';

export type NodeStore = Store & Pick<LevelStore, 'identity'>;

export interface Machine {
  readonly clock: Clock;
  readonly random: Random;
  openLog(settings: NodeSettings): Log;
  openStore(settings: NodeSettings, log: Log): Promise<NodeStore>;
  /** Undefined: the node uses the sockets of the system. */
  readonly network?: {
    /** Makes the connections to other servers. */
    readonly agent: Agent;
    /** Opens the node's port. The returned function closes it, with its connections. */
    listen(accept: (socket: Transport) => void): () => void;
  };
}

const thisMachine: Machine = {
  clock: systemClock,
  random: systemRandom,
  openLog: ({ logLevel, name }) => createLog(logLevel, name),
  openStore,
};

/** The key is a symbol, so that the option is no part of the package's API. */
const machineKey = Symbol('machine');
type Placed = OpenOptions & { readonly [machineKey]?: Machine };

/** Options for `openNode` that run the node on the given machine. */
export function onMachine(machine: Machine, options: OpenOptions): Placed {
  return { ...options, [machineKey]: machine };
}

export function machineOf(options: Placed): Machine {
  return options[machineKey] ?? thisMachine;
}

/** The app's port in the network of the machine. */
export function portOn({ network }: Machine, app: App): Pick<App, 'listen' | 'close'> {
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

async function openStore({ dataDirectory, isInMemory }: NodeSettings, log: Log): Promise<NodeStore> {
  // A commit takes a turn of the event loop, so that a loop of writes lets timers run.
  if (isInMemory) return Object.assign(createMemoryStore({ sync: () => nextTurn() }), { identity: randomUUID() });
  return openLevelStore(dataDirectory, {
    createdBy: version,
    onDamage: (damage) => logDamage(log, damage),
    report: (what) => log.warn({ data: dataDirectory }, what),
    // A node that stops waits for its writes, but not for a long list, a backup or a comparison of replicas.
    interruptsReaders: true,
  });
}

function logDamage(log: Log, damage: Damage): void {
  if (damage.kind === 'mended') {
    log.warn(damage, 'the disk had changed bytes; the node restored them from their checksums');
  } else log.error({ what: damage.what }, 'the disk changed data, which is lost on this node');
}
