/** `tercet node list|add|promote|remove|replace`: shows and changes the members of a running cluster's group. */

import {
  addNode,
  type Beside,
  plannedRemoval,
  promoteNode,
  type Removal,
  removeNode,
  replaceNode,
} from '../admin/members.ts';
import { type RunningNode, RunningNodeError } from '../admin/running-node.ts';
import { OptionsError } from '../config/config.ts';
import { alignedLines } from '../reporting/columns.ts';
import { type FlagTable, helpText, readFlags, unknown } from './input/flags.ts';
import { nodeFlags, runningNode } from './input/node-flags.ts';

const story = `Shows and changes the members of the group that carries the single-leader databases, while writes go on. Any node takes
these commands and passes them on to the leader.

  list              The members, and how far they are.
  add NAME=URL      Takes a node in as a learner: it receives the data and has no vote. Start it first, with --join and an
                    empty data directory.
  promote NAME      Makes a learner that has caught up a voter.
  remove NAME       Takes a member out, once the others have all that it has. Stop it afterwards.
  replace OLD NEW=URL
                    The three steps above: takes in the node that was started at that URL, waits until it has everything,
                    and takes the old one out. After an interruption, run it again: it goes on.`;

const closing = `  export TERCET_ADMIN=anna:secret
  tercet serve --node n4 --listen 10.0.0.4:5984 --join http://10.0.0.1:5984 --secret-file secret &
  tercet node add n4=http://10.0.0.4:5984 --url http://10.0.0.1:5984
  tercet node promote n4 --url http://10.0.0.1:5984
  tercet node remove n1 --url http://10.0.0.2:5984
  tercet node replace n2 n5=http://10.0.0.5:5984 --url http://10.0.0.4:5984`;

const promoteFlags = {
  with: {
    value: 'NAME',
    help: 'With promote or add --witness: this learner gets its vote at the same moment, so that one voter becomes three.',
  },
  ...nodeFlags,
} as const satisfies FlagTable;
const addFlags = {
  learner: { help: 'With add: a learner, which is the default.' },
  witness: { help: 'With add: a voter that keeps the order of writes and no documents, and never leads.' },
  ...promoteFlags,
} as const satisfies FlagTable;
const listFlags = {
  ...nodeFlags,
  json: { help: 'With list: print the answer as JSON, for programs.' },
} as const satisfies FlagTable;
const removeFlags = {
  'no-wait': {
    help: 'With remove: fail instead of waiting until other nodes have all data of this one.',
  },
  'dry-run': { help: 'With remove: only say what would happen.' },
  force: { help: 'With remove: do not check that. Data that only this node has is lost.' },
  ...nodeFlags,
} as const satisfies FlagTable;
const allFlags = { ...addFlags, ...removeFlags, ...listFlags } as const satisfies FlagTable;

const usage =
  'tercet node list | add NAME=URL [--learner|--witness] | promote NAME [--with NAME] | remove NAME [--dry-run] [--no-wait|--force] | replace OLD NEW=URL [flags]';
const listMsMax = 5_000;

type Values = ReadonlyMap<string, readonly string[]>;

const actions = { list, add, promote, remove, replace } as const;

/** @returns the exit code @throws OptionsError */
export async function node(argv: readonly string[]): Promise<number> {
  const [action, ...rest] = argv;
  if (action === undefined || argv.some((word) => word === '--help' || word === '-h')) {
    process.stdout.write(helpText(usage, story, allFlags, closing));
    return action === undefined ? 2 : 0;
  }
  if (!isAction(action)) throw unknown('node command', `"${action}"`, Object.keys(actions));
  try {
    process.stdout.write(await actions[action](rest));
    return 0;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    process.stderr.write(`tercet: ${error.message}\n`);
    return 1;
  }
}

function isAction(text: string): text is keyof typeof actions {
  return Object.hasOwn(actions, text);
}

interface ShownNodes {
  readonly leader: string | null;
  readonly unconfirmed?: true;
  readonly nodes: readonly {
    readonly name: string;
    readonly kind: string;
    readonly role: string;
    readonly lag_entries: number | null;
    readonly url: string | null;
  }[];
}

async function list(argv: readonly string[]): Promise<string> {
  const { values } = read(listFlags, argv, []);
  const shown = await nodesFrom(asked(values));
  if (values.has('json')) return `${JSON.stringify(shown, null, 2)}\n`;
  const rows = shown.nodes.map(({ name, kind, lag_entries: lag, role, url }) => [
    name,
    kind,
    role === kind ? '-' : role,
    lag === null ? '-' : String(lag),
    url ?? '-',
  ]);
  const table = `${alignedLines([['NODE', 'KIND', 'ROLE', 'LAG', 'URL'], ...rows]).join('\n')}\n`;
  return shown.unconfirmed
    ? `${table}The last change of the members is not confirmed, and may be taken back: ask again, or ask another node.\n`
    : table;
}

/**
 * Only the leader knows how far the members are, so it is asked too. If it does not answer, the answer of `node` is
 * shown.
 */
async function nodesFrom(node: RunningNode): Promise<ShownNodes> {
  const shown = await shownBy(node);
  const url = shown.nodes.find(({ name }) => name === shown.leader)?.url ?? node.url;
  if (url === node.url) return shown;
  return shownBy(node.at(url)).catch((error) => {
    if (error instanceof RunningNodeError) return shown;
    throw error;
  });
}

function shownBy(node: RunningNode): Promise<ShownNodes> {
  return node.json('GET', '/_cluster/nodes', { timeoutMs: listMsMax });
}

async function add(argv: readonly string[]): Promise<string> {
  const { operands, values } = read(addFlags, argv, ['NAME=URL']);
  const { name, url } = readNewcomer(operands[0], 'tercet node add n4=http://10.0.0.4:5984');
  if (values.has('learner') && values.has('witness')) {
    throw new OptionsError('A node is either a learner or a witness: keep one of --learner and --witness.');
  }
  const kind = values.has('witness') ? 'witness' : 'learner';
  const at = asked(values);
  const next = kind === 'learner' ? nextStep(name, await shownBy(at)) : '';
  const added = await addNode(at, { name, url, kind }, partnerIn(values));
  return withWarning(`${added.name} is a ${added.kind} at ${added.url ?? url}${next}\n`, added.warning);
}

/** Two voters stop when either fails, so a single one gets two more at once. */
function nextStep(learner: string, { nodes }: ShownNodes): string {
  const others = nodes.filter(({ name }) => name !== learner);
  const advice = `make it a voter with: tercet node promote ${learner}`;
  if (others.filter(({ kind }) => kind !== 'learner').length !== 1)
    return `; once it has caught up, ${advice}`;
  const partner = others.find(({ kind }) => kind === 'learner');
  return partner === undefined
    ? `; two voters stop when either fails, so add a third node, and then ${advice} --with NAME`
    : `; once it has caught up, ${advice} --with ${partner.name}`;
}

async function promote(argv: readonly string[]): Promise<string> {
  const { operands, values } = read(promoteFlags, argv, ['NAME']);
  const promoted = await promoteNode(asked(values), operands[0] ?? '', partnerIn(values));
  const names = [promoted.name, ...(values.get('with')?.slice(-1) ?? [])];
  return withWarning(names.map((name) => `${name} is a ${promoted.kind}\n`).join(''), promoted.warning);
}

function partnerIn(values: Values): Beside {
  const partner = values.get('with')?.at(-1);
  return partner === undefined ? {} : { with: partner };
}

async function remove(argv: readonly string[]): Promise<string> {
  const { operands, values } = read(removeFlags, argv, ['NAME']);
  const [name = ''] = operands;
  const wish = { name, waits: !values.has('no-wait'), isForced: values.has('force') };
  if (values.has('dry-run')) return plannedRemoval(asked(values), wish);
  return removedText(name, await removeNode(asked(values), wish));
}

async function replace(argv: readonly string[]): Promise<string> {
  const { operands, values } = read(nodeFlags, argv, ['OLD', 'NEW=URL']);
  const [name = '', newcomer] = operands;
  const { name: by, url } = readNewcomer(newcomer, 'tercet node replace n1 n4=http://10.0.0.4:5984');
  return removedText(name, await replaceNode(asked(values), { name, by, url }));
}

function removedText(name: string, { warning }: Removal): string {
  const advice = `${name} is no longer a member; stop it, and remove it from --peers of the other nodes\n`;
  return withWarning(advice, warning);
}

function withWarning(text: string, warning: string | undefined): string {
  return warning === undefined ? text : `${text}${warning}\n`;
}

function readNewcomer(text = '', example: string): Readonly<Record<'name' | 'url', string>> {
  const [, name, url] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (name !== undefined && url !== undefined) return { name, url };
  throw new OptionsError(`"${text}" is no node: write NAME=URL, for example ${example}.`);
}

interface Words {
  readonly values: Values;
  readonly operands: readonly string[];
}

function read(table: FlagTable, argv: readonly string[], names: readonly string[]): Words {
  const words = readFlags(table, argv, names);
  // `node` has handled --help already.
  return words.kind === 'help' ? { values: new Map(), operands: [] } : words;
}

function asked(values: Values): RunningNode {
  return runningNode(values, process.env);
}
