/** deploy/kubernetes.yaml as far as it can be tried without Kubernetes: each container is a process, and each volume a directory. */

import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { connect } from '../../src/sdk/client/client.ts';
import { freePorts } from '../network/ports.ts';
import { type S3Mock, startS3Mock } from '../support/s3-mock.ts';
import { openTerminal } from '../support/terminal.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestProcess } from './harness.ts';
import { recipeBlock, recipeFile, withLocalValues } from './recipes.ts';

/** Nodes start seven times, which takes a busy machine its time. */
vi.setConfig({ testTimeout: 120_000 });

type Labels = Readonly<Record<string, string>>;
type Probe = 'startupProbe' | 'livenessProbe' | 'readinessProbe';

interface Container extends Readonly<Record<Probe, { httpGet: { path: string; port: string } }>> {
  readonly args: readonly string[];
  readonly env: readonly {
    name: string;
    value?: string;
    valueFrom?: { fieldRef?: { fieldPath: string }; secretKeyRef?: { name: string; key: string } };
  }[];
  readonly ports: readonly { name: string; containerPort: number }[];
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
}

/** The fields of all kinds that this test reads. */
interface Resource {
  readonly kind: string;
  readonly metadata: { name: string };
  readonly spec: {
    replicas: number;
    serviceName: string;
    selector: Labels & { matchLabels?: Labels };
    template: { metadata: { labels: Labels }; spec: { containers: readonly [Container] } };
    volumeClaimTemplates: readonly Resource[];
  };
}

const manifest = recipeFile('kubernetes.yaml');
const resources = parseAllDocuments(manifest).map((document) => document.toJS() as Resource);
const specOf = (kind: string, name: string) =>
  resources.find((each) => each.kind === kind && each.metadata.name === name)!.spec;
const statefulSet = specOf('StatefulSet', 'tercet');
const [server] = statefulSet.template.spec.containers;
const pods = Array.from({ length: statefulSet.replicas }, (_, ordinal) => `tercet-${ordinal}`);

const credentials = { name: 'anna', password: 'a long password' };
const admin = `${credentials.name}:${credentials.password}`;

const harness = openHarness();
const running = new Map<string, TestProcess>();
let hosts: Labels;
let volumes: string;
let store: S3Mock;

beforeAll(async () => {
  const ports = await freePorts(pods.length);
  hosts = Object.fromEntries(pods.map((pod, at) => [pod, `127.0.0.1:${ports[at]}`]));
  volumes = await harness.temporaryDirectory();
  store = await startS3Mock({ region: 'eu-central-1' });
});
afterAll(() => Promise.all([harness.close(), store.close()]));

function environmentOf({ env }: Container, pod: string): Labels {
  const fields: Labels = { 'metadata.name': pod };
  const secrets: Readonly<Record<string, Labels>> = {
    tercet: { admin, secret: 's'.repeat(64) },
    'tercet-backup': { 'key-id': store.key.keyId, secret: store.key.secret },
  };
  const values = env.map(({ name, value, valueFrom: { fieldRef, secretKeyRef } = {} }) => {
    if (secretKeyRef === undefined) return [name, fieldRef === undefined ? value : fields[fieldRef.fieldPath]];
    expect(manifest).toMatch(new RegExp(`secret generic ${secretKeyRef.name} .*--from-literal=${secretKeyRef.key}=`));
    return [name, secrets[secretKeyRef.name]![secretKeyRef.key]];
  });
  return Object.fromEntries(values);
}

async function probe(pod: string, kind: Probe): Promise<boolean> {
  const answer = await fetch(`http://${hosts[pod]}${server[kind].httpGet.path}`).catch(() => undefined);
  await answer?.arrayBuffer();
  return answer?.ok === true;
}

async function start(pod: string): Promise<void> {
  // A new volume with ext4 is not empty.
  await mkdir(join(volumes, pod, 'lost+found'), { recursive: true });
  const names = Object.fromEntries(pods.map((each) => [`${each}.${statefulSet.serviceName}:5984`, hosts[each]!]));
  const ofImage = { TERCET_LISTEN: hosts[pod]!, TERCET_DATA: join(volumes, pod) };
  const started = harness.run(withLocalValues(server.args.join('\n'), names).split('\n'), {
    environment: { ...ofImage, ...environmentOf(server, pod) },
  });
  running.set(pod, started);
  await waitUntil(`${pod} has started`, () => {
    expect(started.child.exitCode, started.output()).toBeNull();
    return probe(pod, 'startupProbe');
  });
}

function stop(pod: string, signal: NodeJS.Signals): Promise<number | null> {
  const { child, exited } = running.get(pod)!;
  child.kill(signal);
  return exited;
}

const untilReady = (pod: string) => waitUntil(`${pod} is ready`, () => probe(pod, 'readinessProbe'));
const clientOf = (...some: readonly string[]) =>
  connect(
    some.map((pod) => `http://${hosts[pod]}`),
    { credentials },
  );

test("the resources name each other, and the image's port and volume", () => {
  const { labels } = statefulSet.template.metadata;
  const ports = [{ name: 'http', port: 5984 }];
  expect(statefulSet).toMatchObject({ podManagementPolicy: 'Parallel', selector: { matchLabels: labels } });
  expect(specOf('Service', 'tercet')).toMatchObject({ selector: labels, ports });
  const headless = { clusterIP: 'None', publishNotReadyAddresses: true, selector: labels, ports };
  expect(specOf('Service', statefulSet.serviceName)).toEqual(headless);
  expect(specOf('PodDisruptionBudget', 'tercet')).toEqual({ maxUnavailable: 1, selector: { matchLabels: labels } });
  expect(specOf('Deployment', 'tercet-backup').template.metadata.labels).not.toMatchObject(labels);
  for (const { httpGet } of [server.startupProbe, server.livenessProbe, server.readinessProbe])
    expect(server.ports).toContainEqual({ name: httpGet.port, containerPort: 5984 });
  const claim = statefulSet.volumeClaimTemplates[0]!.metadata.name;
  expect(server.volumeMounts).toContainEqual({ name: claim, mountPath: '/data' });
});

test.each([statefulSet, specOf('Deployment', 'tercet-backup')])(
  'the pods of $selector.matchLabels.app have what the Pod Security Standard "restricted" demands',
  ({ template }) => {
    expect(template.spec).toMatchObject({
      securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
      containers: [{ securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } } }],
      volumes: [{ emptyDir: {} }],
    });
  },
);

/** Has only commands that respect the disruption budget. A file marks a pod as outdated or unready, and a new pod is ready after a `sleep`. */
const imitatedKubectl = `
  kubectl() {
    case "$*" in
      'apply -f kubernetes.yaml') touch outdated/tercet-{0,1,2} ;;
      'get statefulset'*updatedReplicas*) echo $((3 - $(ls outdated | wc -l))) ;;
      'get statefulset'*readyReplicas*) echo $((3 - $(ls unready | wc -l))) ;;
      'get statefulset'*) echo 1 ;;
      'get pods'*) ls outdated ;;
      'create --raw '*/eviction*)
        local evicted=$(basename "$(dirname "$3")")
        ! ls unready | grep -qv $evicted && mv outdated/$evicted unready && echo "evicted $evicted" >&2 ;;
      *) exit 9 ;;
    esac
  }
  sleep() { for new in $(ls unready); do test -e outdated/$new || rm unready/$new; done; }`;

test('only evictions update the pods, so a pod that is down goes first and the others wait for it', async () => {
  // The controller's rolling update would begin with tercet-2, whether or not the others are ready.
  expect(statefulSet).toHaveProperty('updateStrategy', { type: 'OnDelete', rollingUpdate: null });
  const terminal = openTerminal(await harness.temporaryDirectory());
  onTestFinished(terminal.close);
  await terminal.run(`mkdir outdated unready; touch unready/tercet-1; ${imitatedKubectl}`);
  const shown = await terminal.run(recipeBlock('Kubernetes'));
  expect(shown.match(/(?<=^evicted ).*|^Done$/gm)).toEqual(['tercet-1', 'tercet-0', 'tercet-2', 'Done']);
  expect(await terminal.run('ls unready')).not.toContain('tercet');
});

test('the nodes keep their data through a restart, a lost disk and a full stop, and the backup stores a point', async () => {
  const [first, second, third] = pods as [string, string, string];
  await Promise.all(pods.map(start));
  await Promise.all(pods.map(untilReady));
  await clientOf(...pods).createDatabase('orders');
  const orders = clientOf(...pods).database('orders');
  await orders.put({ _id: 'before' });
  const ownCopy = (pod: string, id: string) => clientOf(pod).database('orders').get(id, { consistency: 'eventual' });

  expect(await stop(first, 'SIGTERM')).toBe(0);
  await orders.put({ _id: 'during-restart' });
  await start(first);
  await untilReady(first);

  await stop(second, 'SIGKILL');
  await rm(join(volumes, second), { recursive: true });
  await start(second);
  await untilReady(second);
  expect(await ownCopy(second, 'during-restart')).toBeDefined();
  const authorization = `Basic ${btoa(admin)}`;
  const members = () => fetch(`http://${hosts[second]}/_cluster/nodes`, { headers: { authorization } });
  const voters = pods.map(() => ({ kind: 'voter' }));
  await expect.poll(async () => (await members()).json()).toMatchObject({ nodes: voters });
  await orders.put({ _id: 'with-three-voters' });

  await Promise.all(pods.map((pod) => stop(pod, 'SIGKILL')));
  await start(first);
  // An ordered start would wait here for ever, and a liveness probe at /readyz would kill the node.
  expect([await probe(first, 'livenessProbe'), await probe(first, 'readinessProbe')]).toEqual([true, false]);
  await start(third);
  await Promise.all([first, third].map(untilReady));
  expect(await orders.get('with-three-voters')).toBeDefined();

  // The Service would choose among the ready pods.
  const [backup] = specOf('Deployment', 'tercet-backup').template.spec.containers;
  const places = {
    'tercet:5984': hosts[third]!,
    's3://backups/': `s3://${store.bucket}/`,
    'https://s3.example.com': store.endpoint,
  };
  const saving = harness.run(withLocalValues(backup.args.join('\n'), places).split('\n'), {
    environment: environmentOf(backup, 'tercet-backup'),
  });
  await expect.poll(() => saving.output()).toContain('full point');
  expect([...store.objects.keys()]).toContainEqual(expect.stringMatching(/^eu1\/.*\.manifest$/));
  saving.child.kill('SIGTERM');
  expect(await saving.exited, saving.output()).toBe(0);
});
