/** What signing in by a token and sharing cost on one node: a request, an idle device, and a person's list among many databases. */

import { setTimeout as pause } from 'node:timers/promises';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { databaseCreatorNameHashOf } from '../../src/server/sharing/shared-database-names.ts';
import { testProvider } from '../../src/testing.ts';
import { until } from '../clusters/cluster.ts';
import { newMembers, programOf } from '../clusters/tercet.ts';
import { requestJson } from '../database-requests.ts';
import { HttpConnection, requestText } from '../http-connection.ts';
import { cpuMicroseconds } from '../processes.ts';
import { type BenchSample, median } from '../rows.ts';
import { sharingRows } from '../sharing-rows.ts';
import { type RunningNode, runProgram } from '../systems.ts';
import { type BenchPart, type BenchPartContext, inDirectory } from './part.ts';

type SharingRowId = keyof typeof sharingRows;
type Note = (row: SharingRowId, value: number) => void;

/** The only maker in the group `anna`. */
const anna = 'anna-0';
const ofPerson = 3;
const ofDevice = 200;
/** A template allows one person this many by default. */
const ofMaker = 20;
const { providers, tokenFor } = testProvider('auth');

const bearer = (subject: string) => `Authorization: Bearer ${tokenFor(subject)}`;
const nameOf = (subject: string, number: number) => `list-${databaseCreatorNameHashOf(`auth:${subject}`)}-${number}`;
const signed = (request: string, header: string) => request.replace('\r\n', `\r\n${header}\r\n`);
const asAdmin = ({ url }: RunningNode, path: string, method?: string, body?: unknown) =>
  requestJson(url.replace('//', '//root:word@') + path, method, body);

/** Sends the requests over several connections. Gives the microseconds that each one took. */
async function sendAll(node: RunningNode, connections: number, requests: Generator<string>): Promise<number[]> {
  const times: number[] = [];
  const sendSome = async () => {
    const connection = await HttpConnection.open(node.address);
    try {
      for (const request of requests) {
        const sentMs = performance.now();
        const { status } = await connection.send(request);
        if (status >= 300) throw new Error(`${request.split('\r\n', 1)} was answered ${status}`);
        times.push(1_000 * (performance.now() - sentMs));
      }
    } finally {
      connection.close();
    }
  };
  await Promise.all(Array.from({ length: connections }, sendSome));
  return times;
}

function* repeated(request: string, seconds: number): Generator<string> {
  for (const endMs = performance.now() + 1_000 * seconds; performance.now() < endMs;) yield request;
}

/** One person's creations wait for each other, so the makers take turns. */
function* creations(group: string, count: number): Generator<string> {
  const makers = Array.from({ length: Math.ceil(count / ofMaker) }, (_, at) => `${group}-${at}`);
  const logins = makers.map(bearer);
  for (let number = 0; number < count; number++) {
    const at = number % makers.length;
    yield signed(requestText('PUT', `/${nameOf(makers[at]!, number)}`), logins[at]!);
  }
}

async function compareLogins({ settings }: BenchPartContext, node: RunningNode, note: Note): Promise<void> {
  const [database, account] = [nameOf(anna, 0), { name: 'ben', password: 'word' }];
  await asAdmin(node, '/_users/org.couchdb.user:ben', 'PUT', { ...account, type: 'user', roles: [] });
  await asAdmin(node, `/${database}/_people/ben`, 'PUT', { right: 'write' });
  await asAdmin(node, `/${database}/milk`, 'PUT', {});
  const session = await fetch(`${node.url}/_session`, { method: 'POST', body: new URLSearchParams(account) });
  const logins = {
    cookie: `Cookie: ${session.headers.get('set-cookie')?.split(';', 1)}`,
    token: bearer(anna),
  };
  async function costOf(login: keyof typeof logins): Promise<number> {
    const request = signed(requestText('GET', `/${database}/milk`), logins[login]);
    const cpu = () => cpuMicroseconds(node.process.pid!) ?? Number.NaN;
    const before = cpu();
    const { length } = await sendAll(node, 16, repeated(request, settings.secondsPerMeasurement / 2));
    return (cpu() - before) / length;
  }
  // Round 0 warms the node up. The order within a round cancels a steady change of the machine's speed.
  for (let round = 0; round <= settings.rounds; round++) {
    const costs = { cookie: 0, token: 0 };
    for (const login of ['cookie', 'token', 'token', 'cookie'] as const) costs[login] += (await costOf(login)) / 2;
    if (round === 0) continue;
    note('login-cookie', costs.cookie);
    note('login-token', costs.token);
    note('login-token-cost', costs.token / costs.cookie);
  }
}

async function listTime({ settings }: BenchPartContext, node: RunningNode): Promise<number> {
  const request = signed(requestText('GET', '/_shared'), bearer(anna));
  await sendAll(node, 1, repeated(request, settings.warmUpSeconds));
  return median(await sendAll(node, 1, repeated(request, settings.secondsPerMeasurement)));
}

async function watchIdleDevice({ settings }: BenchPartContext, node: RunningNode, note: Note): Promise<void> {
  await sendAll(node, 8, creations('host', ofDevice));
  const all = (await asAdmin(node, '/_all_dbs')) as string[];
  const names = all.filter(
    (name) => name.startsWith('list-') && !name.includes(databaseCreatorNameHashOf(`auth:${anna}`)),
  );
  for (const name of names) await asAdmin(node, `/${name}/_people/auth:cleo`, 'PUT', { right: 'write' });
  const open = new Set<symbol>();
  let requests = 0;
  const device = openDevice(node.url, {
    token: () => tokenFor('cleo'),
    storage: memoryStorage(),
    async fetch(url, init) {
      const request = Symbol(++requests);
      const end = () => void open.delete(request);
      open.add(request);
      init?.signal?.addEventListener('abort', end);
      const answer = await fetch(url, init);
      answer.clone().arrayBuffer().then(end, end);
      return answer;
    },
  });
  try {
    await device.signIn();
    await Promise.all(names.map((name) => device.database(name).synced()));
    await pause(1_000 * settings.warmUpSeconds);
    const before = requests;
    await pause(1_000 * settings.idleSeconds);
    note('shared-idle-connections', open.size);
    note('shared-idle-requests', requests - before);
  } finally {
    await device.close();
  }
}

async function measure(context: BenchPartContext, node: RunningNode, note: Note): Promise<void> {
  await until('somebody leads', () => asAdmin(node, '/_users'));
  await asAdmin(node, '/_templates', 'PUT');
  await asAdmin(node, '/_templates/_design/list', 'PUT', { replication: { strategy: 'multi-leader' } });
  await sendAll(node, 1, creations('anna', ofPerson));
  context.progress('sharing: tokens and cookies');
  await compareLogins(context, node, note);
  const amongFew = await listTime(context, node);
  context.progress('sharing: an idle device');
  await watchIdleDevice(context, node, note);
  const missing = context.settings.sharedDatabases - ((await asAdmin(node, '/_all_dbs')) as string[]).length;
  context.progress(`sharing: creating ${missing} databases`);
  await sendAll(node, 64, creations('maker', missing));
  context.progress('sharing: the list among them');
  const amongMany = await listTime(context, node);
  note('shared-list-few', amongFew);
  note('shared-list', amongMany);
  note('shared-list-growth', amongMany / amongFew);
}

export const sharing: BenchPart = {
  rows: Object.keys(sharingRows) as SharingRowId[],
  run: (context) =>
    inDirectory(context, async (directory) => {
      const samples: BenchSample[] = [];
      if (!context.settings.systems.includes('tercet')) return samples;
      const members = await newMembers(1);
      const program = programOf(members[0]!, members, directory, context.settings.profileDirectory);
      const access = ['--admin', 'root:word', '--providers', JSON.stringify(providers)];
      const parameters = ['--max-old-space-size=3072', ...program.parameters, ...access];
      const node = await runProgram({ ...program, parameters, port: members[0]!.port });
      const note: Note = (row, value) => samples.push({ row, system: 'tercet', value });
      await measure(context, node, note).finally(node.stop);
      return samples;
    }),
};
