/** The CLI command `tercet node`, run by main.ts: lists, adds, promotes, removes and replaces nodes of a cluster. */

import { OptionsError } from '../../core/config/config.ts';
import {
  type ClusterMembersResponse,
  fetchClusterMembers,
  fetchClusterMembersWithLag,
  fetchNodeRemovalPlan,
  type JointMembershipChangeOptions,
  type RemovedMemberResponse,
  replaceClusterNode,
  requestAddClusterNode,
  requestLearnerPromotion,
  requestNodeRemoval,
} from '../admin/cluster-members.ts';
import { formatTextTable } from '../reporting/text-table.ts';
import { nodeConnectionFlags } from './input/connection-flags.ts';
import { type CliFlagTable, type CliFlagValues, formatCommandHelp, unknownCliNameError } from './input/flags.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const description = `Shows and changes the members of the group that carries the single-leader databases, while writes go on. Any node takes
these commands and passes them on to the leader.

  list              The members, and how far they are.
  add NAME=URL      Takes a node in as a learner: it receives the data and has no vote. Start it first, with --join and an
                    empty data directory.
  promote NAME      Makes a learner that has caught up a voter.
  remove NAME       Takes a member out, once the others have all that it has. Stop it afterwards.
  replace OLD NEW=URL
                    The three steps above: takes in the node that was started at that URL, waits until it has everything,
                    and takes the old one out. After an interruption, run it again: it goes on.`;

const epilog = `  export TERCET_ADMIN=anna:secret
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
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;
const addFlags = {
  learner: { help: 'With add: a learner, which is the default.' },
  witness: { help: 'With add: a voter that keeps the order of writes and no documents, and never leads.' },
  ...promoteFlags,
} as const satisfies CliFlagTable;
const listFlags = {
  ...nodeConnectionFlags,
  json: { help: 'With list: print the answer as JSON, for programs.' },
} as const satisfies CliFlagTable;
const removeFlags = {
  'no-wait': { help: 'With remove: fail instead of waiting until other nodes have all data of this one.' },
  'dry-run': { help: 'With remove: only say what would happen.' },
  force: { help: 'With remove: do not check that. Data that only this node has is lost.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;
const allFlags = { ...addFlags, ...removeFlags, ...listFlags } as const satisfies CliFlagTable;

const usage =
  'tercet node list | add NAME=URL [--learner|--witness] | promote NAME [--with NAME] | remove NAME [--dry-run] [--no-wait|--force] | replace OLD NEW=URL [flags]';

const actions = {
  list: { flags: listFlags, operands: [], run: list },
  add: { flags: addFlags, operands: ['NAME=URL'], run: add },
  promote: { flags: promoteFlags, operands: ['NAME'], run: promote },
  remove: { flags: removeFlags, operands: ['NAME'], run: remove },
  replace: { flags: nodeConnectionFlags, operands: ['OLD', 'NEW=URL'], run: replace },
} as const;

/** @returns the exit code @throws OptionsError */
export async function runClusterMembershipCommand(argv: readonly string[]): Promise<number> {
  const [action, ...rest] = argv;
  const help = formatCommandHelp(usage, description, allFlags, epilog);
  if (action === undefined || argv.some((word) => word === '--help' || word === '-h')) {
    process.stdout.write(help);
    return action === undefined ? 2 : 0;
  }
  if (!Object.hasOwn(actions, action)) throw unknownCliNameError('node command', `"${action}"`, Object.keys(actions));
  const { run, ...syntax } = actions[action as keyof typeof actions];
  return runCliCommandAgainstNode(rest, { ...syntax, help }, async (command) => {
    process.stdout.write(await run(command));
    return 0;
  });
}

async function list({ node, values }: CliCommandContext): Promise<string> {
  const members = await fetchClusterMembersWithLag(node);
  if (values.has('json')) return `${JSON.stringify(members, null, 2)}\n`;
  const rows = members.nodes.map(({ name, kind, lag_entries: lag, role, url }) => [
    name,
    kind,
    role === kind ? '-' : role,
    lag === null ? '-' : String(lag),
    url ?? '-',
  ]);
  const table = formatTextTable([['NODE', 'KIND', 'ROLE', 'LAG', 'URL'], ...rows]);
  return members.unconfirmed
    ? `${table}The last change of the members is not confirmed, and may be taken back: ask again, or ask another node.\n`
    : table;
}

async function add({ node, operands, values }: CliCommandContext): Promise<string> {
  const { name, url } = parseNewNode(operands[0], 'tercet node add n4=http://10.0.0.4:5984');
  if (values.has('learner') && values.has('witness')) {
    throw new OptionsError('A node is either a learner or a witness: keep one of --learner and --witness.');
  }
  const kind = values.has('witness') ? 'witness' : 'learner';
  const next = kind === 'learner' ? nextStep(name, await fetchClusterMembers(node)) : '';
  const added = await requestAddClusterNode(node, { name, url, kind }, jointChangeIn(values));
  return withWarning(`${added.name} is a ${added.kind} at ${added.url ?? url}${next}\n`, added.warning);
}

/** Two voters stop when either fails, so a single one gets two more at once. */
function nextStep(learner: string, { nodes }: ClusterMembersResponse): string {
  const others = nodes.filter(({ name }) => name !== learner);
  const advice = `make it a voter with: tercet node promote ${learner}`;
  if (others.filter(({ kind }) => kind !== 'learner').length !== 1) return `; once it has caught up, ${advice}`;
  const partner = others.find(({ kind }) => kind === 'learner');
  return partner === undefined
    ? `; two voters stop when either fails, so add a third node, and then ${advice} --with NAME`
    : `; once it has caught up, ${advice} --with ${partner.name}`;
}

async function promote({ node, operands: [name = ''], values }: CliCommandContext): Promise<string> {
  const promoted = await requestLearnerPromotion(node, name, jointChangeIn(values));
  const names = [promoted.name, ...(values.get('with') ?? [])];
  return withWarning(names.map((each) => `${each} is a ${promoted.kind}\n`).join(''), promoted.warning);
}

function jointChangeIn(values: CliFlagValues): JointMembershipChangeOptions {
  const partner = values.get('with')?.[0];
  return partner === undefined ? {} : { with: partner };
}

async function remove({ node, operands: [name = ''], progress, values }: CliCommandContext): Promise<string> {
  const options = { name, waits: !values.has('no-wait'), isForced: values.has('force') };
  if (!values.has('dry-run')) return removedText(name, await requestNodeRemoval(node, options, progress));
  const plan = await fetchNodeRemovalPlan(node, options);
  const { in_touch: inTouch, needed, voters } = plan.quorum_after;
  const result = `${name} can be removed${plan.hands_over ? ', and would hand over first' : ''}. Nothing was changed.`;
  const quorum = `Voters afterwards: ${voters}, needed: ${needed}, answering: ${inTouch}.`;
  return withWarning(`${result}\n${quorum}\n`, plan.warning);
}

async function replace({ node, operands: [name = '', newNode], progress }: CliCommandContext): Promise<string> {
  const { name: by, url } = parseNewNode(newNode, 'tercet node replace n1 n4=http://10.0.0.4:5984');
  return removedText(name, await replaceClusterNode(node, { name, by, url }, progress));
}

function removedText(name: string, { warning }: RemovedMemberResponse): string {
  const advice = `${name} is no longer a member; stop it, and remove it from --peers of the other nodes\n`;
  return withWarning(advice, warning);
}

function withWarning(text: string, warning: string | undefined): string {
  return warning === undefined ? text : `${text}${warning}\n`;
}

function parseNewNode(text = '', example: string): Readonly<Record<'name' | 'url', string>> {
  const [, name, url] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (name !== undefined && url !== undefined) return { name, url };
  throw new OptionsError(`"${text}" is no node: write NAME=URL, for example ${example}.`);
}
