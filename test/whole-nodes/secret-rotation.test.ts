/** The two rolling restarts that replace the secret, under steady requests of a person who is signed in by a cookie. */

import { expect, it } from 'vitest';
import { peerProofToHeaders } from '../../src/core/runtime/peer-proof-headers.ts';
import { signPeerRequest } from '../../src/server/access/peer-proof.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { expectToHold } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { credentialsOf, isOk, type Person, type World } from './world.ts';

const threeNodes = 6;
const strategies = ['single-leader', 'multi-leader', 'leaderless'];
const secret = 'the new secret of all nodes';

/** A browser behind a load balancer: it keeps the newest cookie, and each request goes to the next node. */
class Browser {
  cookie = '';
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  async ask({ url }: Host, line: string, body?: object): Promise<Response> {
    const [method = '', path] = line.split(' ');
    const headers = { cookie: this.cookie, 'content-type': 'application/json' };
    const answer = await this.#world.cluster.fetch(url + path, { method, headers, body: JSON.stringify(body) });
    this.cookie = answer.headers.get('set-cookie')?.split(';')[0] ?? this.cookie;
    return answer;
  }

  async signIn(host: Host, person: Person): Promise<this> {
    expect((await this.ask(host, 'POST /_session', credentialsOf(person))).status).toBe(200);
    return this;
  }

  async nameAt(host: Host): Promise<string | null> {
    return JSON.parse(await (await this.ask(host, 'GET /_session')).text()).userCtx.name;
  }

  async namesAtAllNodes(): Promise<(string | null)[]> {
    const names = [];
    for (const host of this.#world.cluster.members) names.push(await this.nameAt(host));
    return [...new Set(names)];
  }
}

async function restart(world: World, host: Host): Promise<void> {
  await host.stop();
  await world.cluster.start(host);
  await world.eventually('the cluster recovers', async () =>
    isOk(await world.ask('admin', host, 'GET /readyz')) ? undefined : `${host.name} is not ready`,
  );
  // The clocks of the machines differ, and a node refuses proofs from before its start.
  await world.time.wait(2_000);
}

async function statusOf(world: World): Promise<string> {
  const { printed } = await Operator.of(world).run(runStatusCommand, world.cluster.members[0]!);
  expect(printed).not.toContain('secret of all nodes');
  return printed;
}

it('fails no request in any strategy, keeps logins that are used, and leaves the old secret nothing to open', () =>
  expectToHold(
    { seed: threeNodes, steps: [] },
    {
      async prelude(world) {
        const { cluster, time } = world;
        const { members } = cluster;
        const oldSecret = cluster.secrets.secret;
        for (const name of strategies) {
          await world.insist('admin', `PUT /${name}?strategy=${name}`);
          await world.insist('admin', `PUT /${name}/_security`, { members: { names: ['anna'] } });
        }
        await Operator.of(world).untilCalm();
        const busy = await new Browser(world).signIn(members[0]!, 'anna');
        const idle = await new Browser(world).signIn(members[0]!, 'ben');

        // As the manual says, the load balancer leaves a node out while it restarts.
        let leftOut: Host | undefined;
        let [isDone, requests] = [false, 0];
        const failed: string[] = [];
        const traffic = strategies.map(async (name) => {
          for (let count = 0; !isDone; count += 1) {
            const hosts = members.filter((host) => host !== leftOut);
            const [host, path] = [hosts[count % hosts.length]!, `/${name}/${count}`];
            for (const [line, body] of [
              [`POST /${name}/_bulk_docs`, { docs: [{ _id: `${count}` }] }],
              [`GET ${path}`],
            ] as const) {
              const answer = await busy.ask(host, line, body);
              const text = await answer.text();
              requests += 1;
              if (!answer.ok || text.includes('"error"')) failed.push(`${line} at ${host.name}: ${text}`);
            }
            await time.wait(400);
          }
        });
        const statuses: string[] = [];
        for (const secrets of [{ secret, oldSecret }, { secret }]) {
          cluster.secrets = secrets;
          for (const host of members) {
            leftOut = host;
            await time.wait(500);
            await restart(world, host);
            leftOut = undefined;
            for (const each of members) {
              const fresh = await new Browser(world).signIn(each, 'cleo');
              expect(await fresh.namesAtAllNodes()).toEqual(['cleo']);
            }
            await time.wait(1_000);
            statuses.push((await statusOf(world)).split('.')[0]!);
          }
        }
        isDone = true;
        await Promise.all(traffic);

        expect(failed).toEqual([]);
        expect(requests).toBeGreaterThan(200);
        expect(statuses).toEqual([
          'n2, n3 have not got the new secret yet',
          'n3 has not got the new secret yet',
          'All nodes have the new secret, and the old one still counts on n1, n2, n3',
          'All nodes have the new secret, and the old one still counts on n2, n3',
          'All nodes have the new secret, and the old one still counts on n3',
          expect.stringContaining('All is well'),
        ]);
        expect(await idle.namesAtAllNodes()).toEqual([null]);
        for (const { url } of members) {
          const statusWith = async (known: string) => {
            const proof = signPeerRequest([known], 'n2', { method: 'GET', target: '/_all_dbs' }, time.now() + 1_000);
            return (await cluster.fetch(`${url}/_all_dbs`, { headers: peerProofToHeaders(proof) })).status;
          };
          expect([await statusWith(oldSecret), await statusWith(secret)]).toEqual([401, 200]);
        }
        expect(world.story.join()).not.toContain('secret of all nodes');
      },
    },
  ));

it('ends earlier logins with the second restart if the operator asks for that, and names a node with another new secret', () =>
  expectToHold(
    { seed: threeNodes, steps: [] },
    {
      async prelude(world) {
        const { cluster } = world;
        const { members } = cluster;
        const both = { secret, oldSecret: cluster.secrets.secret, endLogins: true };
        const earlier = await new Browser(world).signIn(members[0]!, 'anna');
        for (const host of members) {
          cluster.secrets = host === members[2] ? { ...both, secret: 'a mistyped secret' } : both;
          await restart(world, host);
        }
        expect(await statusOf(world)).toMatch(
          /^The nodes have different new secrets \(fingerprints: n1 (\w+), n2 \1, n3 /,
        );
        cluster.secrets = both;
        await restart(world, members[2]!);
        await world.time.wait(61_000);
        expect(await earlier.namesAtAllNodes()).toEqual(['anna']);
        const later = await new Browser(world).signIn(members[0]!, 'ben');

        cluster.secrets = { secret };
        for (const host of members) {
          await restart(world, host);
          expect(await earlier.nameAt(host)).toBeNull();
          expect(await later.namesAtAllNodes()).toEqual(['ben']);
        }
      },
    },
  ));
