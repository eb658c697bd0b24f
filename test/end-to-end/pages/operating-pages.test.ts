/**
 * The pages for operators, and the formats of their backups. Other tests run the commands of these pages:
 *
 *   docs/operating/deploying.md   ../../package/deploying.test.ts
 *   docs/operating/growing.md     ../growing-commands.test.ts
 *   docs/operating/upgrades.md    concept-pages.test.ts
 *
 * docs/operating/console.md begins with a picture.
 */

import { randomBytes } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/sdk/client/client.ts';
import { freePorts } from '../../network/ports.ts';
import { startS3Mock } from '../../support/s3-mock.ts';
import { waitUntil } from '../../support/waiting.ts';
import { type Harness, openHarness, type TestNode } from '../harness.ts';
import { blocksOf, type Example, examplesOf } from './examples.ts';
import { runExamples, type SetUp, type Stage, stageOf, testPages } from './run-page.ts';

const credentials = { name: 'anna', password: 'secret' };
const secrets = { TERCET_ADMIN: 'anna:secret', TERCET_SECRET: 's'.repeat(32) };

async function tercet(harness: Harness, node: TestNode, argv: readonly string[], environment = {}): Promise<string> {
  const command = harness.run([...argv, '--url', node.url], { environment: { ...secrets, ...environment } });
  await command.exited;
  return command.output();
}

/** Nodes with the options of docs/operating/deploying.md, after its check. */
async function startDeployed(harness: Harness, flags: readonly string[] = [], environment = {}): Promise<TestNode[]> {
  const options = { flags: ['--region', 'main', ...flags], environment: { ...secrets, ...environment } };
  const nodes = await harness.startCluster(3, options);
  await waitUntil('the nodes have formed their region', async () =>
    /^All is well.*^Region main: n\d leads \(n\d, n\d, n\d\)$/ms.test(await tercet(harness, nodes[0]!, ['status'])),
  );
  return nodes;
}

const startSingle = (harness: Harness) => harness.startNode({ environment: secrets });

async function createOrders({ url }: TestNode) {
  const client = connect(url, { credentials });
  await client.createDatabase('orders');
  const orders = client.database('orders');
  return { orders, order: await orders.put({ _id: '1001', total: 7 }) };
}

async function startStore(region: string) {
  const store = await startS3Mock({ bucket: 'shop', region });
  onTestFinished(() => store.close());
  const values = {
    'KEY_ID=…': `KEY_ID=${store.key.keyId}`,
    'SECRET=…': `SECRET=${store.key.secret}`,
    'https://s3.example.com': store.endpoint,
  };
  return { store, values };
}

function withValues(stage: Stage, values: Stage['values'], environment = {}): Stage {
  return { values: { ...stage.values, ...values }, environment: { ...stage.environment, ...environment } };
}

/** An address for a node that the page starts. */
async function freeAddress(): Promise<Pick<TestNode, 'port' | 'url'>> {
  const port = (await freePorts(1))[0]!;
  return { port, url: `http://127.0.0.1:${port}` };
}

const deployed: SetUp = async (harness) => stageOf(await startDeployed(harness));
const single: SetUp = async (harness) => stageOf([await startSingle(harness)]);

testPages({
  'docs/operating/backup.md': async (harness) => {
    const node = await startSingle(harness);
    await createOrders(node);
    return withValues(stageOf([node]), { '/mnt/backups/': 'backups/', '14:02': '"0s ago"' });
  },
  'docs/operating/bucket.md': async () => {
    const [address, { values }] = await Promise.all([freeAddress(), startStore('eu-1')]);
    const environment = { TERCET_LISTEN: `127.0.0.1:${address.port}`, TERCET_LOG_LEVEL: 'error' };
    return withValues(stageOf([address]), { ...values, '/mnt/backups/': 'backups/' }, environment);
  },
  'docs/operating/checking.md': deployed,
  'docs/operating/import-export.md': single,
  'docs/operating/many-people.md': single,
  'docs/operating/members.md': async (harness, folder) => {
    await writeFile(join(folder, 'secret'), secrets.TERCET_SECRET);
    const stage = stageOf([...(await startDeployed(harness)), await freeAddress()]);
    return withValues(stage, { '/var/lib/tercet': 'data' }, { TERCET_LOG_LEVEL: 'error' });
  },
  'docs/operating/object-stores.md': async (harness) =>
    withValues(stageOf([await startSingle(harness)]), (await startStore('eu-1')).values),
  'docs/operating/operations.md': async (harness) => {
    const nodes = await startDeployed(harness);
    const { command, pid } = nodes[0]!;
    const restart = `kill ${pid}; while kill -0 ${pid} 2>/dev/null; do sleep 0.1; done; tercet '${command.join("' '")}' &>log &`;
    return withValues(stageOf(nodes), { 'sudo systemctl restart tercet': restart }, secrets);
  },
  'docs/operating/security.md': single,
  'docs/operating/switching.md': deployed,
  'docs/operating/watching.md': deployed,
  'docs/reference/formats.md': async (harness) => stageOf([await harness.startNode()]),
});

/** The options of docs/operating/deploying.md for one machine, and those that docs/operating/lost-cluster.md adds. */
function optionsOfNewNode(name: string, nodes: readonly TestNode[], endpoint: string): object {
  const { code } = blocksOf('docs/operating/deploying.md', /^sh$/).find((block) => block.code.includes('"peers"'))!;
  return {
    ...JSON.parse(/<<EOF\n(.*?)^EOF/ms.exec(code)![1]!.replace('$password', credentials.password)),
    node: name,
    listen: new URL(nodes.find((node) => node.name === name)!.url).host,
    peers: Object.fromEntries(nodes.map((node) => [node.name, node.url])),
    data: `${name}-data`,
    'secret-file': 'secret',
    attachments: 's3://shop/files',
    's3-endpoint': endpoint,
    'sign-up': 'off',
  };
}

test('the commands of docs/operating/lost-cluster.md bring back documents, attachments and accounts', async () => {
  const harness = openHarness();
  onTestFinished(() => harness.close());
  const [folder, { store, values }] = await Promise.all([harness.temporaryDirectory(), startStore('us-east-1')]);
  const lost = await startDeployed(harness, ['--attachments', 's3://shop/files', ...store.flags], store.environment);
  const [first, photo] = [lost[0]!, randomBytes(600_000)];
  const backup = () => tercet(harness, first, ['backup', 's3://shop/backups', ...store.flags], store.environment);
  const { order, orders } = await createOrders(first);
  expect(await backup()).toContain('full point');
  await orders.attach(order, 'receipt.jpg', new Blob([photo]));
  const asAdmin = { Authorization: `Basic ${btoa(secrets.TERCET_ADMIN)}`, 'Content-Type': 'application/json' };
  for (const [path, body] of Object.entries({
    '_users/org.couchdb.user:ben': { name: 'ben', type: 'user', roles: [], password: 'own' },
    'orders/_security': { members: { names: ['ben'] } },
    'notes?strategy=multi-leader': {},
    'notes/plan': {},
    'carts?strategy=leaderless': {},
    'carts/ben': {},
  })) {
    const answer = await fetch(`${first.url}/${path}`, { method: 'PUT', headers: asAdmin, body: JSON.stringify(body) });
    expect(answer.ok, await answer.text()).toBe(true);
  }
  expect(await backup()).toContain('point with changes');
  expect([...store.objects.keys()]).toContainEqual(expect.stringContaining('files/contents/'));

  await Promise.all(lost.map((node) => node.kill()));
  await writeFile(join(folder, 'secret'), secrets.TERCET_SECRET);
  await writeFile(join(folder, 'photo'), photo);
  for (const { dataDirectory, name } of lost) {
    await rm(dataDirectory, { recursive: true });
    await writeFile(join(folder, `${name}.json`), JSON.stringify(optionsOfNewNode(name, lost, store.endpoint)));
  }

  const page = 'docs/operating/lost-cluster.md';
  const examples = examplesOf(page);
  // The start of the nodes prints nothing, so it is no example of its own.
  const start = blocksOf(page, /^sh$/)[1]!.code;
  const reads: Example = {
    kind: 'commands',
    code: `curl -u ben:own "$TERCET_URL/orders/1001"
      curl -u ben:own "$TERCET_URL/orders/1001/receipt.jpg" | cmp - photo && echo same
      curl -u "$TERCET_ADMIN" "$TERCET_URL/notes/plan" "$TERCET_URL/carts/ben"\n`,
    promised: ['"total":7', 'same', '"_id":"plan"', '"_id":"ben"'],
  };
  const stage = withValues(stageOf(lost), {
    ...values,
    'sudo systemctl restart tercet': 'for node in n1 n2 n3; do tercet serve --config $node.json &>$node.log & done',
    // With an interval, the command would not end.
    '--every 1m ': '',
  });
  const steps = examples.toSpliced(1, 0, { kind: 'commands', code: start, promised: [] });
  await runExamples([...steps, reads], stage, folder);
}, 180_000);
