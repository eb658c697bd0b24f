/** `tercet node list|add|promote|remove|replace`: shows and changes the members of a running cluster's group. */

import {
  addNode,
  type Beside,
  plannedRemoval,
  promoteNode,
  type Removal,
  readMembers,
  readMembersWithLag,
  removeNode,
  replaceNode,
  type ShownNodes,
} from '../admin/members.ts';
import { OptionsError } from '../config/config.ts';
import { tableText } from '../reporting/columns.ts';
import { type FlagTable, helpText, unknown, type Values } from './input/flags.ts';
import { nodeFlags } from './input/node-flags.ts';
import { type CommandCall, runCommand } from './run-command.ts';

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

const actions = {
  list: { flags: listFlags, operands: [], run: list },
  add: { flags: addFlags, operands: ['NAME=URL'], run: add },
  promote: { flags: promoteFlags, operands: ['NAME'], run: promote },
  remove: { flags: removeFlags, operands: ['NAME'], run: remove },
  replace: { flags: nodeFlags, operands: ['OLD', 'NEW=URL'], run: replace },
} as const;

/** @returns the exit code @throws OptionsError */
export async function node(argv: readonly string[]): Promise<number> {
  const [action, ...rest] = argv;
  const help = helpText(usage, story, allFlags, closing);
  if (action === undefined || argv.some((word) => word === '--help' || word === '-h')) {
    process.stdout.write(help);
    return action === undefined ? 2 : 0;
  }
  if (!Object.hasOwn(actions, action)) throw unknown('node command', `"${action}"`, Object.keys(actions));
  const { run, ...syntax } = actions[action as keyof typeof actions];
  return runCommand(rest, { ...syntax, help }, async (command) => {
    process.stdout.write(await run(command));
    return 0;
  });
}

async function list({ node, values }: CommandCall): Promise<string> {
  const shown = await readMembersWithLag(node);
  if (values.has('json')) return `${JSON.stringify(shown, null, 2)}\n`;
  const rows = shown.nodes.map(({ name, kind, lag_entries: lag, role, url }) => [
    name,
    kind,
    role === kind ? '-' : role,
    lag === null ? '-' : String(lag),
    url ?? '-',
  ]);
  const table = tableText([['NODE', 'KIND', 'ROLE', 'LAG', 'URL'], ...rows]);
  return shown.unconfirmed
    ? `${table}The last change of the members is not confirmed, and may be taken back: ask again, or ask another node.\n`
    : table;
}

async function add({ node, operands, values }: CommandCall): Promise<string> {
  const { name, url } = readNewcomer(operands[0], 'tercet node add n4=http://10.0.0.4:5984');
  if (values.has('learner') && values.has('witness')) {
    throw new OptionsError('A node is either a learner or a witness: keep one of --learner and --witness.');
  }
  const kind = values.has('witness') ? 'witness' : 'learner';
  const next = kind === 'learner' ? nextStep(name, await readMembers(node)) : '';
  const added = await addNode(node, { name, url, kind }, partnerIn(values));
  return withWarning(`${added.name} is a ${added.kind} at ${added.url ?? url}${next}\n`, added.warning);
}

/** Two voters stop when either fails, so a single one gets two more at once. */
function nextStep(learner: string, { nodes }: ShownNodes): string {
  const others = nodes.filter(({ name }) => name !== learner);
  const advice = `make it a voter with: tercet node promote ${learner}`;
  if (others.filter(({ kind }) => kind !== 'learner').length !== 1) return `; once it has caught up, ${advice}`;
  const partner = others.find(({ kind }) => kind === 'learner');
  return partner === undefined
    ? `; two voters stop when either fails, so add a third node, and then ${advice} --with NAME`
    : `; once it has caught up, ${advice} --with ${partner.name}`;
}

async function promote({ node, operands: [name = ''], values }: CommandCall): Promise<string> {
  const promoted = await promoteNode(node, name, partnerIn(values));
  const names = [promoted.name, ...(values.get('with') ?? [])];
  return withWarning(names.map((each) => `${each} is a ${promoted.kind}\n`).join(''), promoted.warning);
}

function partnerIn(values: Values): Beside {
  const partner = values.get('with')?.[0];
  return partner === undefined ? {} : { with: partner };
}

async function remove({ node, operands: [name = ''], progress, values }: CommandCall): Promise<string> {
  const wish = { name, waits: !values.has('no-wait'), isForced: values.has('force') };
  if (!values.has('dry-run')) return removedText(name, await removeNode(node, wish, progress));
  const plan = await plannedRemoval(node, wish);
  const { in_touch: inTouch, needed, voters } = plan.quorum_after;
  const result = `${name} can be removed${plan.hands_over ? ', and would hand over first' : ''}. Nothing was changed.`;
  const quorum = `Voters afterwards: ${voters}, needed: ${needed}, answering: ${inTouch}.`;
  return withWarning(`${result}\n${quorum}\n`, plan.warning);
}

async function replace({ node, operands: [name = '', newcomer], progress }: CommandCall): Promise<string> {
  const { name: by, url } = readNewcomer(newcomer, 'tercet node replace n1 n4=http://10.0.0.4:5984');
  return removedText(name, await replaceNode(node, { name, by, url }, progress));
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
