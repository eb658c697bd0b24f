/** A node takes its time from one clock, so that a test can hold it and let a month pass. */

import type { Node } from 'oxc-parser';
import { example, type Rule } from './rule.ts';
import type { SourceFile, SyntaxNode } from './source-file.ts';

interface Exception {
  readonly why: string;
  /** The sources of real time that each file may use. */
  readonly uses: Readonly<Record<string, readonly string[]>>;
}

const exceptions: readonly Exception[] = [
  {
    why: 'The clock of the system is made here, and is the default where nobody gives another one.',
    uses: {
      'src/core/runtime/system-clock.ts': ['Date.now', 'performance', 'setTimeout', 'systemClock'],
      'src/server/wiring/host-machine.ts': ['systemClock'],
      'src/storage/store/group-commit.ts': ['systemClock'],
    },
  },
  {
    why: 'Slices of work measure the processor, which goes on while a clock is held.',
    uses: {
      'src/core/runtime/time-slices.ts': ['performance'],
      'src/server/collaborate/time-sliced-yjs-doc.ts': ['performance'],
      'src/storage/database/conflicts/background-resolver.ts': ['performance'],
      'src/server/indexes/thread/index-batch-job.ts': ['performance'],
      'src/server/indexes/thread/index-request-handler.ts': ['performance'],
      'src/server/indexes/thread/query-pager.ts': ['performance'],
      'src/server/indexes/thread/row-store.ts': ['performance'],
    },
  },
  {
    why: 'A thread works in real time. A clock that jumps must not end its job, and a held one must not let it run for ever.',
    uses: {
      'src/core/runtime/thread.ts': ['setTimeout'],
      'src/core/runtime/fair-thread-queue.ts': ['performance', 'setTimeout'],
      'src/server/functions/design-function-runner.ts': ['performance'],
      'src/server/functions/sandbox.ts': ['performance'],
    },
  },
  {
    why: 'The pulse thread speaks for a node whose main thread, and so its clock, is busy.',
    uses: { 'src/replication/peers/heartbeat/heartbeat-thread.ts': ['performance', 'setInterval', 'timeout'] },
  },
  {
    why: 'A real disk answers in real time.',
    uses: {
      'src/storage/store/disk-stall-monitor.ts': ['setInterval'],
      'src/storage/store/leveldb-scans.ts': ['performance', 'setInterval'],
      'src/storage/store/leveldb-store.ts': ['performance', 'setTimeout'],
    },
  },
  {
    why: 'Only Node sees whether a socket makes progress inside a long write or a TLS handshake.',
    uses: {
      'src/replication/replicator/http-client.ts': ['timeout'],
      'src/server/http/server/listener.ts': ['handshakeTimeout'],
    },
  },
  {
    why: "Node's agent closes an idle connection just before the server would, by a timeout of its socket.",
    uses: { 'src/replication/peers/checksummed-socket.ts': ['setTimeout'] },
  },
  {
    why: 'All nodes of a process share the merge threads and the name lookups.',
    uses: {
      'src/storage/database/conflicts/merge-queue.ts': ['setTimeout'],
      'src/core/runtime/dns-lookups.ts': ['systemClock'],
    },
  },
  {
    why: 'The uptime is that of the process, and decides nothing.',
    uses: {
      'src/server/http/endpoints/metrics.ts': ['process.uptime'],
      'src/server/http/endpoints/node-info.ts': ['process.uptime'],
    },
  },
];

/** Code in src/ that no node runs. */
const outsideOfNodes = /^src\/((sdk|tools)\/|testing\.ts|server\/overview\/short-time\.ts)/;

const names: ReadonlySet<string> = new Set(['setTimeout', 'setInterval', 'performance', 'systemClock']);
const members = /^(Date\.now|AbortSignal\.timeout|process\.(hrtime|uptime)|scheduler\.wait|Atomics\.wait)$/;
/** Options with which Node sets a timer by itself. */
const options = /^(handshake|headers|request)Timeout$|^timeout$/;

const isZero = (node: Node | undefined) => node?.type === 'Literal' && node.value === 0;

function realTimeIn({ node, parent }: SyntaxNode): string | undefined {
  switch (node.type) {
    case 'Identifier': {
      const isMethod = parent?.type === 'MethodDefinition';
      const isMember = parent?.type === 'MemberExpression' && parent.property === node;
      return names.has(node.name) && !isMethod && !isMember ? node.name : undefined;
    }
    case 'MemberExpression': {
      if (node.property.type !== 'Identifier') return undefined;
      const { name } = node.property;
      // `socket.setTimeout(0)` ends a timer.
      if (names.has(name)) return parent?.type === 'CallExpression' && isZero(parent.arguments[0]) ? undefined : name;
      const whole = node.object.type === 'Identifier' ? `${node.object.name}.${name}` : '';
      return members.test(whole) ? whole : undefined;
    }
    case 'CallExpression':
    case 'NewExpression': {
      const isDate = node.callee.type === 'Identifier' && node.callee.name === 'Date';
      return isDate && node.arguments.length === 0 ? 'new Date()' : undefined;
    }
    case 'Property': {
      const name = node.key.type === 'Identifier' ? node.key.name : '';
      return parent?.type === 'ObjectExpression' && options.test(name) && !isZero(node.value) ? name : undefined;
    }
    default:
      return undefined;
  }
}

function usesIn(file: SourceFile): { readonly line: number; readonly message: string }[] {
  if (file.isTest || !file.path.startsWith('src/') || outsideOfNodes.test(file.path)) return [];
  return file.nodes.flatMap((entry) => {
    const message = realTimeIn(entry);
    return message === undefined ? [] : [{ line: file.lineOf(entry.node.start), message }];
  });
}

export const oneClock: Rule = {
  name: 'a node takes its time from one clock',
  why: 'a timer of Node fires while a test holds the clock, and does not fire when the test lets a month pass',
  broken: [
    example('src/server/http/feeds/feed.ts', 'setTimeout(end, timeoutMs);'),
    example('src/server/http/feeds/feed.ts', 'globalThis.setInterval(beat, heartbeatMs);'),
    example('src/server/http/feeds/feed.ts', "import { setTimeout as sleep } from 'node:timers/promises';"),
    example('src/server/http/feeds/feed.ts', "import { systemClock as clock } from '../../runtime/system-clock.ts';"),
    example('src/server/http/feeds/feed.ts', 'socket.setTimeout(idleMs);'),
    example('src/server/http/feeds/feed.ts', 'request(url, { timeout: idleMs });'),
    example('src/replication/cluster/cluster.ts', 'const deadline = performance.now() + waitMs;'),
    example('src/replication/cluster/cluster.ts', 'const signal = AbortSignal.timeout(waitMs);'),
    example('src/server/access/authentication.ts', 'const isOver = untilMs < Date.now();'),
    example('src/server/access/authentication.ts', 'const madeAt = new Date();'),
    example('src/core/runtime/time-slices.ts', 'setTimeout(runSlice, 1);'),
  ],
  allowed: [
    example(
      'src/server/http/feeds/feed.ts',
      'clock.after(timeoutMs, end); use(new Date(clock.now()), Date.parse(text));',
    ),
    example(
      'src/server/http/feeds/feed.ts',
      'setImmediate(next); socket.setTimeout(0); createServer({ headersTimeout: 0 });',
    ),
    example('src/core/runtime/time-slices.ts', 'const now = performance.now();'),
    example('src/sdk/client/requests/waiting.ts', 'setTimeout(wake, waitMs);'),
    example('src/server/http/app.test.ts', 'const app = createHttpApp({ clock: systemClock });'),
  ],
  find: (file) =>
    usesIn(file).filter(({ message }) => !exceptions.some(({ uses }) => uses[file.path]?.includes(message))),
};

/** The exceptions that no code needs, as `path: use`. */
export function unusedExceptions(files: readonly SourceFile[], table = exceptions): string[] {
  return table
    .flatMap(({ uses }) => Object.entries(uses))
    .flatMap(([path, allowed]) => {
      const used = files.filter((file) => file.path === path).flatMap(usesIn);
      return allowed.filter((use) => !used.some(({ message }) => message === use)).map((use) => `${path}: ${use}`);
    });
}
