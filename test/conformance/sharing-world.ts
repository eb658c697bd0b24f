/** A cluster with a template for each strategy, and people who use it. */

import { createHash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type ReplicationStrategyName, replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { type NodeOptions, openNode, type TercetNode } from '../../src/node.ts';
import { testProvider } from '../../src/testing.ts';
import { freePorts } from '../network/ports.ts';
import { ask } from './node-requests.ts';
import { eventually, untilInRegions } from './replication-world.ts';

export const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');
export const databaseName = (template: string, maker: string, id = randomBytes(4).toString('hex')) =>
  `${template}-${sha256(maker).slice(0, 32)}-${id}`;

export type SharingWorld = Awaited<ReturnType<typeof openSharingWorld>>;

/**
 * Templates are named after their strategies.
 * @param regions the region of each node
 * @param directory without one, the nodes are in memory
 */
export async function openSharingWorld(
  regions: readonly (string | undefined)[],
  options: Omit<NodeOptions, 'dataDirectory'> = {},
  directory?: string,
) {
  const ports = await freePorts(regions.length);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at}`, `http://127.0.0.1:${port}`]));
  const { providers, tokenFor } = testProvider('auth');
  const common = {
    providers,
    ...options,
    peers,
    admins: { root: 'word' },
    secret: 'the secret of the cluster',
  };
  const start = (region: string | undefined, at: number) =>
    openNode({
      ...common,
      passwordIterations: 10,
      ...(region && { region }),
      ...(directory === undefined ? { memory: true } : { dataDirectory: join(directory, `n${at}`) }),
      name: `n${at}`,
      listen: `${ports[at]}`,
      logLevel: 'silent',
    });
  const nodes: TercetNode[] = await Promise.all(regions.map(start));
  const open = [...nodes];
  let [asked, people] = [0, 0];

  const tokens = new Map<string, string>();

  /** Accounts have the password `word`. */
  const loginOf = (name: string) => ({
    authorization: tokens.has(name)
      ? `Bearer ${tokens.get(name)}`
      : `Basic ${Buffer.from(`${name}:word`).toString('base64')}`,
  });

  /** Each request goes to the next node, so every answer has to hold at all of them. @param who undefined: anonymous */
  const as = (who: string | undefined, line: string, body?: unknown, node = open[asked++ % open.length]!) =>
    ask(node, line, body, who === undefined ? {} : loginOf(who));
  const status = async (...request: Parameters<typeof as>) => (await as(...request)).status;

  async function must(...request: Parameters<typeof as>) {
    const { json, status } = await as(...request);
    expect(status, `${request[0]}: ${request[1]}: ${JSON.stringify(json)}`).toBeLessThan(300);
    return json;
  }

  /** Returns when every node has all that the leader has acknowledged. */
  const caughtUp = async () =>
    void (await Promise.all(open.map((node) => must('root', 'GET /_users', undefined, node))));

  async function addAccount(name: string, roles: readonly string[] = []): Promise<string> {
    // This hash costs no time to make.
    const hash = { password_sha: createHash('sha1').update('wordsalt').digest('hex'), salt: 'salt' };
    await must('root', `PUT /_users/org.couchdb.user:${encodeURIComponent(name)}`, {
      name,
      type: 'user',
      roles,
      ...hash,
    });
    return name;
  }

  async function setTemplate(name: string, template: object | undefined): Promise<void> {
    const { _rev } = (await as('root', `GET /_templates/_design/${name}`)).json;
    await must('root', `PUT /_templates/_design/${name}`, { ...(template ?? { _deleted: true }), _rev });
    await caughtUp();
  }

  async function invite(manager: string, database: string, options: object): Promise<string> {
    const secret = randomBytes(16).toString('hex');
    await must(manager, `PUT /${database}/_invitations/${sha256(secret)}`, options);
    return secret;
  }

  async function create(maker: string, template: ReplicationStrategyName | string): Promise<string> {
    const database = databaseName(template, maker);
    await must(maker, `PUT /${database}`);
    return database;
  }

  /** A new person of an identity provider, whose name needs encoding in a path. */
  function person(roles: readonly string[] = []): string {
    const subject = `7f3a|민수/${++people}`;
    tokens.set(`auth:${subject}`, tokenFor(subject, roles));
    return `auth:${subject}`;
  }

  async function guest(manager: string, database: string, right: string): Promise<string> {
    const name = person();
    await must(name, `POST /${database}/_join`, { secret: await invite(manager, database, { right }) });
    return name;
  }

  for (const node of nodes)
    await eventually(
      async () => (await status('root', 'GET /_users', undefined, node)) === 200 && (await node.fetch('/readyz')).ok,
      `${node.name} is ready`,
    );
  await untilInRegions(regions, (at) => must('root', 'GET /_cluster', undefined, nodes[at]));
  await must('root', 'PUT /_templates');
  for (const strategy of replicationStrategyNames) await setTemplate(strategy, { replication: { strategy } });

  return {
    ...{ nodes, loginOf, as, status, must, caughtUp, addAccount, person, guest, setTemplate, invite, create },
    setRight: (by: string, database: string, name: string, right: string) =>
      status(by, `PUT /${database}/_people/${encodeURIComponent(name)}`, { right }),
    /** The right of each person, by name. */
    async people(database: string): Promise<Record<string, string>> {
      const { people } = await must('root', `GET /${database}/_people`);
      return Object.fromEntries(people.map(({ name, right }: Record<string, string>) => [name, right]));
    },
    async stop(node: TercetNode): Promise<void> {
      open.splice(open.indexOf(node), 1);
      await node.close();
    },
    /** Stops all nodes, and starts them again. @param onStarted gets each node as soon as it listens */
    async restart(onStarted: (node: TercetNode) => Promise<void>): Promise<void> {
      await Promise.all(nodes.map((node) => node.close()));
      const again = async (region: string | undefined, at: number) => {
        nodes[at] = await start(region, at);
        open[at] = nodes[at];
        await onStarted(nodes[at]);
      };
      await Promise.all(regions.map(again));
    },
    async addWitness(): Promise<TercetNode> {
      const { peers: _, ...rest } = common;
      const joining = { name: 'w', listen: '127.0.0.1:0', join: nodes[0]!.url };
      const witness = await openNode({ ...rest, ...joining, logLevel: 'silent', memory: true });
      nodes.push(witness);
      await must('root', 'POST /_cluster/nodes', { name: 'w', url: witness.url, kind: 'witness' });
      return witness;
    },
    close: async () => void (await Promise.all(nodes.map((node) => node.close()))),
  };
}
