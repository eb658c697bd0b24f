/** Builds the text that `tercet dev` prints after its start: a table of nodes, and a tutorial of shell commands. */

import { formatTextTable } from '../reporting/text-table.ts';

export interface DevNodeInfo {
  readonly name: string;
  readonly url: string;
  /** The datacenter in which the node pretends to be. */
  readonly region: string;
  readonly pid: number;
  /** An absolute path. */
  readonly data: string;
  /** The command that starts the node again. */
  readonly command: readonly string[];
}

export interface DevClusterGuide {
  readonly nodes: readonly DevNodeInfo[];
  /** The node that leads the single-leader databases; undefined when there is none. */
  readonly leader: string | undefined;
  /** For example `calendar (10,209 public holidays of 207 countries)`. */
  readonly databases: readonly string[];
  readonly apps: readonly { readonly name: string; readonly url: string }[];
  /** The link for phones, if the apps are shared. */
  readonly invitation?: string | undefined;
  /** The path of PouchDB's package; undefined when it is not installed. */
  readonly pouchdb: string | undefined;
  readonly pouchdbData: string;
  /** The Node binary and the `tercet` program that the commands run. */
  readonly executable: string;
  readonly program: string;
  /** The commands need a POSIX shell, and signals that pause a process. */
  readonly isOnWindows?: boolean;
}

export interface TutorialStep {
  readonly title: string;
  /** Commands to paste one after the other, or all at once. */
  readonly lines: readonly string[];
}

export function buildTutorialSteps(guide: DevClusterGuide): readonly TutorialStep[] {
  const one = guide.nodes[0]!;
  const two = guide.nodes[1] ?? one;
  const last = guide.nodes.at(-1)!;
  const write = (text: string) => `curl -s -X PUT ${one.url}/notes/$id ${jsonHeader} -d '{"text":"${text}"}'`;
  return [
    {
      title: `Write on ${one.name}, read on ${two.name}`,
      lines: ['id=note-$(date +%s)', write(`written on ${one.name}`), `${curlUntilFound} ${two.url}/notes/$id`],
    },
    {
      title: `Kill ${two.name}, write on, start it again, see it catch up`,
      lines: [
        `kill -9 ${two.pid}; id=missed-$(date +%s)`,
        write(`while ${two.name} was away`),
        `${two.command.map(quoteShellArgument).join(' ')} &`,
        `${curlUntilFound} ${two.url}/notes/$id`,
      ],
    },
    {
      title: 'Sync a PouchDB: run it twice, the second time copies only what is new',
      lines: [pouchdbLine(guide, one.url)],
    },
    {
      title: `Read the changes feed of ${last.name} (with &feed=continuous it goes on for ever)`,
      lines: [`curl -s '${last.url}/calendar/_changes?limit=5&include_docs=true'`],
    },
    ...(hasSeveralRegions(guide) ? [conflictStep(guide)] : []),
    ...(guide.leader === undefined || guide.nodes.length < nodesForFailover
      ? []
      : // These come last: nothing starts the killed leader again, and the carts need all nodes.
        [switchStep(guide), missedWriteStep(guide), ...failoverSteps(guide)]),
  ];
}

function hasSeveralRegions({ nodes }: DevClusterGuide): boolean {
  return new Set(nodes.map(({ region }) => region)).size > 1;
}

/** With fewer nodes, no majority is left when one of them is killed. */
const nodesForFailover = 3;

const jsonHeader = "-H 'content-type: application/json'";
// Replication takes a moment, so reading tries again until the document is there.
const curlUntilFound = 'curl -sf --retry 40 --retry-delay 1 --retry-all-errors';

/**
 * A paused node cannot be told from one whose cable is out. All others are paused while one side edits, so neither edit can
 * reach the other side before that has its own.
 */
function conflictStep({ nodes }: DevClusterGuide): TutorialStep {
  const one = nodes[0]!;
  const last = nodes.at(-1)!;
  const edit = ({ url }: DevNodeInfo, text: string) =>
    `curl -s -X PUT "${url}/notes/$id?rev=$rev" ${jsonHeader} -d '{"lunch":"${text}"}'`;
  const pids = (some: readonly DevNodeInfo[]) => some.map(({ name }) => `$${name}`).join(' ');
  return {
    title: `Cut ${last.region} off, edit one note there and in ${one.region}, see the conflict explained`,
    lines: [
      `id=plan-$(date +%s); rev=$(curl -s -X PUT ${one.url}/notes/$id ${jsonHeader} -d '{}' | sed 's/.*"rev":"\\([^"]*\\).*/\\1/')`,
      `${curlUntilFound} ${last.url}/notes/$id`,
      ...nodes.map(({ name, url }) => `${name}=$(${pidAt(url)})`),
      // A paused node has one request open, whose answer waits in its socket. This write is that answer, so the edit
      // stays behind.
      `kill -STOP ${pids(nodes.slice(0, -1))}; curl -s -X PUT ${last.url}/notes/$id-alone ${jsonHeader} -d '{}'`,
      `${edit(last, 'at one')}; kill -STOP $${last.name}`,
      `kill -CONT $${one.name}; ${edit(one, 'at noon')}; kill -CONT ${pids(nodes.slice(1))}`,
      `until curl -s "${one.url}/notes/$id?explain_conflicts=true" | grep '"rule"'; do sleep 1; done`,
    ],
  };
}

/** A node that was started again has another process id than the table says, so the command asks the node. */
function pidAt(url: string): string {
  return `curl -s ${url}/_node/_local/_system | sed 's/.*"pid":\\([0-9]*\\).*/\\1/'`;
}

/** The ledger ends with one leader again, which a later step kills. */
function switchStep({ nodes, executable, program }: DevClusterGuide): TutorialStep {
  const { url } = nodes[0]!;
  const command = (argumentsText: string) =>
    `${[executable, program].map(quoteShellArgument).join(' ')} switch ledger ${argumentsText} --url ${url}`;
  return {
    title: 'Switch the ledger to another strategy while it is in use, and back',
    lines: [command('multi-leader --dry-run'), command('multi-leader'), command('single-leader')],
  };
}

function failoverSteps({ nodes, executable, program }: DevClusterGuide): readonly TutorialStep[] {
  const eachUrl = `for url in ${nodes.map(({ url }) => url).join(' ')}; do`;
  const which = `case $(curl -s $url/_cluster) in *'"role":"leader","term"'*) leader=$url;; '{'*) other=$url;; esac`;
  const entry = `{"from":"anna","to":"bakery","amount_cents":480}`;
  const put = 'curl -sf --retry 10 --retry-delay 1 --retry-all-errors -X PUT';
  const status = [executable, program, 'status'].map(quoteShellArgument).join(' ');
  return [
    {
      title: 'Kill the leader of the ledger, write on through another node',
      lines: [
        `${eachUrl} ${which}; done`,
        `kill -9 $(${pidAt('$leader')}); id=entry-$(date +%s)`,
        `${put} $other/ledger/$id ${jsonHeader} -d '${entry}'`,
      ],
    },
    {
      title: 'See who leads now, and the new epoch',
      lines: [
        `${eachUrl} ${status} --url $url 2>/dev/null && break; done`,
        `${eachUrl} curl -s $url/_cluster | grep -o '"epochs":\\[[^]]*]' && break; done`,
      ],
    },
  ];
}

/**
 * Shows a write that a replica missed: a read with a majority finds it at once, a read of that replica alone a moment
 * later.
 */
function missedWriteStep({ nodes }: DevClusterGuide): TutorialStep {
  const [one, two] = nodes as [DevNodeInfo, DevNodeInfo];
  const last = nodes.at(-1)!;
  const majority = Math.floor(nodes.length / 2) + 1;
  const read = (node: DevNodeInfo, r: number) => `"${node.url}/carts/$id?r=${r}"`;
  return {
    title: `Kill a replica of the carts, write on, start it again, read it with r=${majority} and r=1`,
    lines: [
      `kill -9 $(${pidAt(last.url)}); id=cart-$(date +%s)`,
      `curl -si -X PUT ${one.url}/carts/$id ${jsonHeader} -d '{"items":["bread"]}' | grep -i -e ^HTTP -e ^Tercet -e '^{'`,
      `curl -s ${read(two, majority)}`,
      `${last.command.map(quoteShellArgument).join(' ')} &`,
      `${curlUntilFound} ${read(last, majority)}`,
      `${curlUntilFound} -i ${read(last, 1)}`,
    ],
  };
}

function pouchdbLine({ pouchdb, pouchdbData, executable }: DevClusterGuide, url: string): string {
  const script = [
    `const PouchDB = require(${JSON.stringify(pouchdb ?? 'pouchdb')})`,
    `const db = new PouchDB(${JSON.stringify(pouchdbData)})`,
    `db.sync("${url}/calendar", { batch_size: 1000 }).then(({ pull, push }) => ` +
      'console.log(pull.docs_written + " documents pulled, " + push.docs_written + " pushed")).finally(() => db.close())',
  ].join('; ');
  const install = pouchdb === undefined ? 'npm install pouchdb && ' : '';
  return `${install}${quoteShellArgument(executable)} -e ${quoteShellArgument(script)}`;
}

export function quoteShellArgument(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** With one node, with two, with one region, and with more. */
const numberWords: ReadonlyMap<number, string> = new Map([
  [4, 'Four'],
  [5, 'Five'],
  [8, 'Eight'],
  [9, 'Nine'],
]);

const oneDiskText = `Each node is a region of its own, so it takes writes to calendar, notes, wiki and the apps while it is cut off.
The price: it acknowledges them with one disk, and they can be lost with it. "--region main" prevents that.
`;

export function formatDevClusterGuide(guide: DevClusterGuide): string {
  const roleOf = (name: string) =>
    guide.leader === undefined ? 'nobody leads' : name === guide.leader ? 'leads' : 'follows';
  const rows = guide.nodes.map(({ name, url, region, pid, data }) => [name, url, region, `${pid}`, roleOf(name), data]);
  const steps = buildTutorialSteps(guide).map(
    ({ title, lines }, index) => `${index + 1}. ${title}\n\n${lines.map((line) => `   ${line}`).join('\n')}\n`,
  );
  return [
    formatTextTable([['node', 'URL', 'region', 'pid', 'ledger', 'data'], ...rows]),
    `databases: ${guide.databases.join(', ')}\n`,
    ...(hasSeveralRegions(guide) ? [oneDiskText] : []),
    ...(guide.apps.length === 0 ? [] : [appsText(guide)]),
    ...(guide.isOnWindows
      ? ['The things to try need bash and its signals: run "tercet dev" in WSL to see them.\n']
      : [`${numberWords.get(steps.length) ?? steps.length} things to try, in another terminal with bash:\n`, ...steps]),
    pagesText(guide),
    'Ctrl-C stops all nodes; the next start finds their data, "--fresh" starts over.',
  ].join('\n');
}

function appsText({ apps, nodes }: DevClusterGuide): string {
  const title = `Apps to open in a browser (with ?node=${nodes.at(-1)!.name} at that node):\n\n`;
  return title + formatTextTable(apps.map(({ name, url }) => [`   ${name}`, url]));
}

/** These lines come last, so that they stay on the screen. */
function pagesText({ apps: [app], nodes, invitation }: DevClusterGuide): string {
  return formatTextTable([
    ...(app ? [['Start here:', new URL('..', app.url).href]] : []),
    ...(invitation ? [['On a phone:', invitation]] : []),
    ['Console:', `${nodes[0]!.url}/_console/`],
    ['Laboratory:', `${nodes[0]!.url}/_console/#lab`],
  ]);
}
