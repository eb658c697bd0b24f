import type { Node } from 'oxc-parser';
import { layerOf, pureFolders } from './layers.ts';
import { example, type Finding, type Rule } from './rule.ts';
import type { SourceFile, SyntaxNode } from './source-file.ts';

const impureNames = new Set([
  ...['Promise', 'Date', 'performance', 'process', 'crypto', 'fetch', 'console'],
  ...['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'],
]);

/** A name that only says which member of something else is meant: `row.Date`, `{ Date: 1 }`. */
function isMemberName({ node, parent }: SyntaxNode): boolean {
  if (parent === undefined) return false;
  if (parent.type === 'MemberExpression') return parent.property === node && !parent.computed;
  return 'key' in parent && parent.key === node && !('shorthand' in parent && parent.shorthand);
}

function impurityOf(entry: SyntaxNode): string | undefined {
  const { node } = entry;
  if (node.type === 'AwaitExpression') return 'await';
  if ('async' in node && node.async) return 'async';
  if (node.type === 'ForOfStatement' && node.await) return 'for await';
  if (node.type === 'MemberExpression' && nameChain(node).join('.') === 'Math.random') return 'Math.random';
  if (node.type === 'Identifier' && impureNames.has(node.name) && !isMemberName(entry)) return node.name;
  return undefined;
}

export const purity: Rule = {
  name: 'pure folders only compute',
  why: 'a core that waits, looks at the clock or rolls dice cannot be replayed from a seed',
  broken: [
    example('src/core/document/resolve.ts', 'export async function resolve() {}'),
    example('src/core/replication/quorum.ts', 'export const answers: Promise<void>[] = [];'),
    example('src/replication/log/group/raft/raft.ts', 'export const now = () => Date.now();'),
    example('src/replication/replicator/core/replicator.ts', 'export const pick = () => Math.random();'),
    example('src/core/leaderless/hint-scheduler.ts', 'setTimeout(() => 1, 10);'),
    example('src/core/document/resolve.ts', 'for await (const x of y) z(x);'),
    example('src/core/document/resolve.ts', "export const home = process.env['HOME'];"),
  ],
  allowed: [
    example('src/core/runtime/system-clock.ts', 'export const now = () => Date.now();'),
    example('src/core/document/resolve.ts', 'export const clock = (row: Row) => row.Date + random.next();'),
    example('src/core/document/resolve.test.ts', 'export async function resolve() {}'),
  ],
  find: (file) => {
    const folder = layerOf(file.path);
    if (file.isTest || folder === undefined || !pureFolders.includes(folder)) return [];
    return file.nodes.flatMap((entry) => {
      const impurity = impurityOf(entry);
      return impurity === undefined
        ? []
        : [{ line: file.lineOf(entry.node.start), message: `${impurity} in ${folder}` }];
    });
  },
};

const strategyNames: ReadonlySet<unknown> = new Set(['single-leader', 'multi-leader', 'leaderless']);
/** The list of strategies, the parser of what requests say of them, and the codec of what the log says. */
const homesOfStrategyNames = [
  'src/core/config/strategies.ts',
  'src/server/http/input/replication-parameters.ts',
  'src/replication/log/catalog/replication-choice.ts',
];

function comparedWith({ node }: SyntaxNode): readonly Node[] {
  if (node.type === 'SwitchCase') return node.test === null ? [] : [node.test];
  const isComparison = node.type === 'BinaryExpression' && /^[!=]==?$/.test(node.operator);
  return isComparison ? [node.left, node.right] : [];
}

export const strategiesByTrait: Rule = {
  name: 'no strategy is known by its name',
  why: 'a strategy that comes later would be forgotten there: ask src/core/config/strategies.ts for a trait, or for the settings that are needed',
  broken: [
    example('src/server/http/endpoints/backup.ts', "if (replication.strategy === 'multi-leader') catchUp();"),
    example('src/replication/cluster/cluster.ts', "const isOther = 'single-leader' !== strategy;"),
    example('src/node.ts', "switch (strategy) { case 'leaderless': open(); }"),
  ],
  allowed: [
    example('src/server/http/input/replication-parameters.ts', "const isPlain = strategy === 'multi-leader';"),
    example('src/replication/cluster/cluster.ts', "create({ strategy: 'single-leader', ack });"),
    example('src/replication/cluster/cluster.test.ts', "const isPlain = strategy === 'multi-leader';"),
  ],
  find: (file) => {
    if (!file.path.startsWith('src/') || file.isTest || homesOfStrategyNames.includes(file.path)) return [];
    return file.nodes
      .flatMap(comparedWith)
      .filter((node) => node.type === 'Literal' && strategyNames.has(node.value))
      .map((node) => ({ line: file.lineOf(node.start), message: 'compares the name of a strategy' }));
  },
};

const homeOfWords = 'src/core/errors/error-messages.ts';
const sentenceNames = /^(message|reason|detail|stack|statusText)$/;
const searches = /^(includes|startsWith|endsWith|match|search|indexOf|lastIndexOf)$/;

/** `error.message`, `reason`, `String(error)` or an answer's `text()`, also trimmed or in small letters. */
function isSentence(node: Node | undefined): boolean {
  if (node === undefined) return false;
  const [first, ...rest] = nameChain(node).filter((name) => !/^(trim|to(Lower|Upper)Case)$/.test(name));
  const last = rest.at(-1) ?? first ?? '';
  const inner = unwrapped(node);
  if (inner.type === 'CallExpression' && last === 'String')
    return inner.arguments.some((each) => isSentence(each) || /^(error|cause)$/.test(nameChain(each).join()));
  return sentenceNames.test(last) || (inner.type === 'CallExpression' && last === 'text' && rest.length > 0);
}

function readsWords({ node }: SyntaxNode): boolean {
  if (node.type === 'SwitchStatement') return node.cases.some(({ test }) => isWordsOf(node.discriminant, test));
  if (node.type === 'BinaryExpression' && /^[!=]==?$/.test(node.operator))
    return isWordsOf(node.left, node.right) || isWordsOf(node.right, node.left);
  if (node.type !== 'CallExpression' || node.callee.type !== 'MemberExpression') return false;
  const { object, property } = node.callee;
  const method = property.type === 'Identifier' ? property.name : '';
  return /^(test|exec)$/.test(method) ? isSentence(node.arguments[0]) : searches.test(method) && isSentence(object);
}

/** Cores have members named `reason` whose values are codes, such as `'overloaded'`. */
function isWordsOf(subject: Node, value: Node | null): boolean {
  if (value?.type !== 'Literal' || typeof value.value !== 'string' || !isSentence(subject)) return false;
  const isCode = nameChain(subject).at(-1) === 'reason' && /^(?!missing$|deleted$)[a-z_]+$/.test(value.value);
  return value.value !== '' && !isCode;
}

export const codesNotWords: Rule = {
  name: 'no code decides by the words of a message',
  why: `a better sentence would break it: give the refusal a subcode in src/core/errors/errors.ts, or read a stranger's words in ${homeOfWords}`,
  broken: [
    example(
      'src/sdk/client/requests/client-call-executor.ts',
      "if (failure.reason.includes('Tercet-After')) forget();",
    ),
    example(
      'src/sdk/client/requests/client-call-executor.ts',
      "const isOld = (await response.clone().text()).includes('Tercet-After');",
    ),
    example('src/tools/admin/cluster-members.ts', 'const lags = /caught up/.test(reason);'),
    example('src/tools/cli/backup.ts', "if (error.answer?.reason !== 'missing') throw error;"),
    example('src/replication/peers/peer-link.ts', "const isOld = message.toLowerCase().startsWith('unknown');"),
    example('src/storage/store/leveldb-open.ts', 'const isFull = /no space/.test(String(error));'),
    example('src/storage/store/leveldb-open.ts', "const isFull = /no space/.test(error?.message ?? '');"),
    example('src/server/http/app.ts', "switch (error.reason) { case 'It is gone.': stop(); }"),
    example('console/document/open-document.ts', "if ((error as Error).message !== 'deleted') show();"),
    example('examples/memo/memo.tsx', "const isOffline = 'Failed to fetch' === error.message;"),
  ],
  allowed: [
    example(homeOfWords, "const lags = reason.includes('caught up');"),
    example(
      'src/sdk/client/requests/client-call-executor.ts',
      "if (failure.subcode === 'session_not_reached') forget();",
    ),
    example('src/replication/log/group/raft/candidate.ts', "const isForced = role.reason === 'force';"),
    example('src/replication/log/group/raft/receive.ts', "switch (message.kind) { case 'append': append(); }"),
    example('src/server/http/input/query-parameters.ts', "const isPlain = !text.includes('%');"),
    example('src/sdk/client/calls.test.ts', "const isTold = error.reason.includes('Tercet-After');"),
  ],
  find: (file) => {
    if (!/^(src|console|examples)\//.test(file.path) || file.isTest || file.path === homeOfWords) return [];
    return file.nodes
      .filter(readsWords)
      .map(({ node }) => ({ line: file.lineOf(node.start), message: 'decides by the words of a message' }));
  },
};

/** An expression without the parentheses, casts, waits and defaults around it. */
function unwrapped(node: Node): Node {
  if (node.type === 'AwaitExpression') return unwrapped(node.argument);
  if (node.type === 'LogicalExpression') return unwrapped(node.left);
  const isWrapper = /^(Parenthesized|Chain|TSAs|TSNonNull)Expression$/.test(node.type);
  return isWrapper && 'expression' in node ? unwrapped(node.expression as Node) : node;
}

/** `it.skip.each(rows)` → `['it', 'skip', 'each']`. */
function nameChain(wrapped: Node): string[] {
  const node = unwrapped(wrapped);
  if (node.type === 'Identifier') return [node.name];
  if (node.type === 'CallExpression') return nameChain(node.callee);
  if (node.type !== 'MemberExpression' || node.property.type !== 'Identifier') return [];
  return [...nameChain(node.object), node.property.name];
}

export const honestTests: Rule = {
  name: 'no test is left out without a reason',
  why: 'a forgotten `.only` turns the suite off; a skip needs a comment `skip: …` on the line above, or an argument',
  broken: [
    example('src/server/http/app.test.ts', "it.only('answers', () => {});"),
    example('src/server/http/app.test.ts', "describe.skip('answers', () => {});"),
    example('src/server/http/app.test.ts', "it.skip.each([1])('answers', () => {});"),
    example('src/server/http/app.test.ts', "it.todo('answers');"),
    example('src/server/http/app.test.ts', "it('answers', (context) => context.skip());"),
  ],
  allowed: [
    example(
      'src/server/http/app.test.ts',
      "// skip: needs a file system that can be filled\nit.skip('answers', () => {});",
    ),
    example('src/server/http/app.ts', 'cursor.skip();'),
    example('src/server/http/app.test.ts', "it('answers', (context) => context.skip('needs root'));"),
  ],
  find: (file) => file.nodes.flatMap((entry) => findSilencedTest(file, entry)),
};

function findSilencedTest(file: SourceFile, { node }: SyntaxNode): Finding[] {
  if (node.type === 'CallExpression' && file.isTest && node.arguments.length === 0) {
    const isSkip = nameChain(node.callee).join('.') === 'context.skip';
    if (isSkip) return [{ line: file.lineOf(node.start), message: 'context.skip without a reason' }];
  }
  if (node.type !== 'MemberExpression') return [];
  const [suite, ...modifiers] = nameChain(node);
  const modifier = modifiers.at(-1);
  if (suite === undefined || modifier === undefined || !['it', 'test', 'describe'].includes(suite)) return [];
  const line = file.lineOf(node.start);
  if (modifier === 'only' || modifier === 'todo') return [{ line, message: `${suite}.${modifier}` }];
  if (!['skip', 'skipIf', 'runIf', 'fails'].includes(modifier)) return [];
  const reason = file.comments.some(
    (comment) => comment.value.trim().startsWith('skip:') && file.lineOf(comment.end) === line - 1,
  );
  return reason ? [] : [{ line, message: `${suite}.${modifier} without a reason` }];
}

export const awaitedProperties: Rule = {
  name: 'a test waits for its property',
  why: '`fc.assert` gives a promise, so a test that drops it passes before any case has run',
  broken: [example('src/server/http/app.test.ts', "it('holds', () => { fc.assert(law); });")],
  allowed: [
    example('src/server/http/app.test.ts', "it('holds', async () => { await fc.assert(law); });"),
    example('src/server/http/app.test.ts', "it('holds', () => fc.assert(law));"),
  ],
  find: (file) =>
    file.nodes.flatMap(({ node, parent }) => {
      const isProperty = node.type === 'CallExpression' && nameChain(node.callee).join('.') === 'fc.assert';
      const isDropped = isProperty && parent?.type === 'ExpressionStatement';
      return isDropped ? [{ line: file.lineOf(node.start), message: 'fc.assert without await' }] : [];
    }),
};
