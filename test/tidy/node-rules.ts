import type { Node } from 'oxc-parser';
import { example, type Rule } from './rule.ts';
import type { SyntaxNode } from './source-file.ts';

/** Members with an underscore that are not Node's: those of documents and of Firestore's exports, five that the types of Yjs declare, and Vue's `ReactiveFlags.RAW`. */
const knownUnderscores =
  /^_(id|rev|database|deleted|attachments|conflicts|revisions|replication_\w+|local_id|stamp|(nano)?seconds|latitude|longitude|_collections__|start|map|item|searchMarker|mergeStructs|_v_raw)$/;

/** Members that Node has without an underscore, and does not document. */
const undocumented: ReadonlySet<string> = new Set([
  ...['httpAllowHalfOpen', 'shouldKeepAlive', 'assignSocket', 'detachSocket', 'useChunkedEncodingByDefault'],
  ...['outputData', 'onread', 'readStart', 'readStop', 'binding'],
]);

/** Documented ways to reach listeners and state that belong to someone else. */
const reaching: ReadonlySet<string> = new Set([
  ...['listeners', 'rawListeners', 'removeAllListeners', 'getOwnPropertySymbols', 'setPrototypeOf'],
]);

function nameOf(key: Node, isComputed: boolean): string | undefined {
  if (key.type === 'Literal') return typeof key.value === 'string' ? key.value : undefined;
  return key.type === 'Identifier' && !isComputed ? key.name : undefined;
}

function isPrivate(name: string): boolean {
  return undocumented.has(name) || (name.startsWith('_') && !knownUnderscores.test(name));
}

function offenceOf({ node, parent }: SyntaxNode): string | undefined {
  if (node.type === 'MemberExpression') {
    const name = nameOf(node.property, node.computed) ?? '';
    const isCalled = parent?.type === 'CallExpression' && parent.callee === node;
    return isPrivate(name) || (isCalled && reaching.has(name)) ? name : undefined;
  }
  if (node.type === 'Property') {
    const name = nameOf(node.key, node.computed) ?? '';
    // An object that the code builds is its own, unless `Object.assign` copies it into one of Node's.
    return (parent?.type === 'ObjectPattern' ? isPrivate(name) : undocumented.has(name)) ? name : undefined;
  }
  const isInternal = node.type === 'Literal' && /^(node:)?_(http|stream|tls)_/.test(String(node.value));
  return isInternal ? String(node.value) : undefined;
}

export const documentedNode: Rule = {
  name: 'the product uses only what Node documents',
  why: 'private members differ between releases and runtimes, and a wrong guess about them ends a node or changes its bytes',
  broken: [
    example('src/server/http/server/closing.ts', 'socket._destroy = later;'),
    example('src/server/http/server/feed.ts', "const isPaused = (socket as Inner)['_paused'];"),
    example('src/server/http/server/feed.ts', 'const { _handle } = socket;'),
    example('src/server/http/server/feed.ts', "const [parse] = socket.listeners('data');"),
    example('src/server/http/server/feed.ts', "server.removeAllListeners('connection');"),
    example('src/server/http/server/feed.ts', "import { HTTPParser } from 'node:_http_common';"),
    example('src/server/http/app.ts', 'Object.assign(server, { httpAllowHalfOpen: true });'),
    example('src/server/http/app.ts', 'response.shouldKeepAlive = false;'),
  ],
  allowed: [
    example('src/server/http/app.ts', 'const { _id } = document; use(document._rev, this.#listeners, row[_key]);'),
    example('src/server/http/app.ts', 'class Line extends Duplex { override _read(): void {} }'),
    example('src/server/http/app.test.ts', "process.removeAllListeners('uncaughtException');"),
  ],
  find: (file) => {
    if (file.isTest || !file.path.startsWith('src/')) return [];
    return file.nodes.flatMap((entry) => {
      const name = offenceOf(entry);
      return name === undefined ? [] : [{ line: file.lineOf(entry.node.start), message: name }];
    });
  },
};
