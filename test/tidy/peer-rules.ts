import { example, type Rule } from './rule.ts';

/** A file that imports one of these sends, receives or decodes messages between nodes. */
const messaging = /\/(inbox|message-bytes|peer-frames|peer-transport|typed-requests)\.ts$/;

export const checkedMessages: Rule = {
  name: 'JSON from a peer is read by a shape',
  why: 'a cast lets a wrong field travel on, and fail far from its cause: declare the message with src/replication/peers/typed-requests.ts',
  broken: [
    example(
      'src/replication/cluster/node-removal-driver.ts',
      "import type { Inbox } from '../peers/inbox.ts'; JSON.parse(text) as Question;",
    ),
    example(
      'src/replication/log/group/envelope-codec.ts',
      "import { ByteReader } from '../../peers/message-bytes.ts'; use(JSON.parse);",
    ),
  ],
  allowed: [
    example(
      'src/replication/cluster/node-removal-driver.ts',
      "import type { Inbox } from '../peers/inbox.ts'; shape.decode(bytes);",
    ),
    example(
      'src/replication/cluster/node-identity.ts',
      "import type { Store } from '../store/store.ts'; JSON.parse(stored);",
    ),
    example(
      'src/replication/peers/json-shapes.ts',
      "import { MalformedMessageError } from './peer-frames.ts'; JSON.parse(text);",
    ),
  ],
  find: (file) => {
    const isProduct =
      !file.isTest && file.path.startsWith('src/') && file.path !== 'src/replication/peers/json-shapes.ts';
    if (!isProduct || !file.imports.some(({ specifier }) => messaging.test(specifier))) return [];
    return file.nodes
      .filter(({ node }) => node.type === 'MemberExpression' && file.text.slice(node.start, node.end) === 'JSON.parse')
      .map(({ node }) => ({ line: file.lineOf(node.start), message: 'JSON.parse' }));
  },
};
