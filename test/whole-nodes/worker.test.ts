/**
 * The law of `followTemplate`: once the cluster is calm, a running worker has finished the latest change of each document in each
 * database of its template, and no change of another database. That holds whatever nodes, workers and members did before.
 */

import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { newSharedDatabaseName } from '../../src/sdk/client/people/shared-database-names.ts';
import { followTemplate } from '../../src/sdk/worker/worker.ts';
import { runSwitchStrategyCommand } from '../../src/tools/cli/switch.ts';
import { isLong } from '../runner/cases.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import { Operator } from './operator.ts';
import { steps } from './steps.ts';
import { Worker } from './worker.ts';
import { credentialsOf, isOk, type World } from './world.ts';

const none = undefined;
const [one, three, four] = [[none], [none, none, none], [none, none, none, none]];
const strategies = ['single-leader', 'multi-leader', 'leaderless'];
const seeds = isLong ? [1, 2, 3, 4, 5, 6, 7, 8] : [1];
const boardOf = (id: string | number, template = 'board') => newSharedDatabaseName(template, 'anna', String(id));

async function writeTemplates(world: World, replication: object): Promise<void> {
  await world.insist('admin', 'PUT /_templates', undefined, 412);
  for (const template of ['board', 'board-2'])
    await world.insist('admin', `PUT /_templates/_design/${template}`, { replication, databases_max: 1_000 });
}

async function createBoard(world: World, name: string, documents = 0): Promise<string> {
  await world.insist('anna', `PUT /${name}`, undefined, 412);
  const docs = Array.from({ length: documents }, (_, at) => ({ _id: `card-${at}` }));
  await world.insist('anna', `POST /${name}/_bulk_docs`, { docs });
  return name;
}

async function positionIds(world: World): Promise<string[]> {
  const { json } = await world.insist('admin', 'GET /_templates/_local_docs');
  return json.rows.flatMap(({ id }: { id: string }) => (id.startsWith('_local/worker/') ? id : []));
}

/** Each request goes to another node, as behind a load balancer. */
function balanced(world: World, random: SeededRandom): typeof fetch {
  return (url, init) =>
    world.fetchOf('admin')(String(url).replace(/^http:\/\/[^/]+/, random.pick(world.cluster.urls)), init);
}

/** Notes the method and path of each request. */
function recording(world: World, requests: string[]): typeof fetch {
  return (url, init) => {
    requests.push(`${init?.method} ${new URL(String(url)).pathname}`);
    return world.fetchOf('admin')(url, init);
  };
}

it.each(
  seeds.flatMap((seed) => [
    [seed, { strategy: 'single-leader' }, three] as const,
    [seed, { strategy: 'multi-leader' }, ['east', 'west', 'west']] as const,
    [seed, { strategy: 'leaderless' }, four] as const,
  ]),
)('skips nothing in the random history %i of a template with %o', (seed, replication, regions) =>
  expectToHoldOn(regions, async (world) => {
    const random = new SeededRandom(seed).fork(replication.strategy);
    const { cluster, time } = world;
    await writeTemplates(world, replication);
    const strangers = [await createBoard(world, boardOf(0, 'board-2'), 1), boardOf('ordinary'), 'board-1'];
    for (const name of strangers.slice(1)) {
      await world.insist('admin', `PUT /${name}`);
      await world.insist('admin', `PUT /${name}/card`, {});
    }
    const boards = new Set([await createBoard(world, boardOf(0), 60)]);
    const worker = new Worker(world, 'board');
    let begun = () => {};
    worker.onChange = ({ id }) => {
      if (id.startsWith('slow')) begun();
      return time.wait(id.startsWith('slow') ? 1_000 : random.pick([1, 1, 1, 100]));
    };
    const start = () =>
      worker.start(random.sample(cluster.urls, 3), random.chance(0.5) ? balanced(world, random) : undefined);
    const ends = [start()];
    const faults: Promise<unknown>[] = [];
    const someBoard = () => random.pick([...boards]);
    let writes = 0;
    const write = async () => {
      const [host, path] = [random.pick(cluster.members), `/${someBoard()}/card-${random.between(0, 5)}`];
      const { _rev } = (await world.ask('anna', host, `GET ${path}`)).json;
      await world.ask('anna', host, `PUT ${path}`, { _rev, _deleted: random.chance(0.2), write: ++writes });
    };
    const events = {
      write,
      writeTogether: () => Promise.all([write(), write(), write()]),
      create: async () => boards.add(await createBoard(world, boardOf(random.between(1, 4)))),
      async replace() {
        const name = someBoard();
        await world.insist('anna', `DELETE /${name}`, undefined, 404);
        if (boards.size > 1 && random.chance(0.5)) boards.delete(name);
        else await createBoard(world, name);
      },
      async restartWorker(way = random.pick(['stop', 'crash'] as const)) {
        const isWorking = new Promise<void>((resolve) => {
          begun = resolve;
        });
        await world.insist('anna', `PUT /${someBoard()}/slow-${++writes}`, {}, 409);
        await Promise.race([isWorking, time.wait(5_000)]);
        await Promise.all(ends.splice(0).map((end) => end(way)));
        await write();
        ends.push(start());
      },
      addWorker: () => ends.length < 2 && ends.push(start()),
      fault: () => faults.push(steps.get(random.pick(['restart', 'cut']))!.run(world, random.fork(`${writes}`))),
      switch: () =>
        Operator.of(world).run(runSwitchStrategyCommand, cluster.members[0]!, someBoard(), random.pick(strategies)),
      async meddle() {
        const [name, host] = [someBoard(), random.pick(cluster.members)];
        await world.insist('anna', `PUT /${name}/_people/ben`, { right: 'read' }, 404);
        const id = `_local/${encodeURIComponent(`worker/board/notify/${name}`)}`;
        for (const who of ['anna', 'ben'] as const) {
          expect(isOk(await world.ask(who, host, `PUT /_templates/${id}`, { since: 'now' }))).toBe(false);
          await world.ask(who, host, `PUT /${name}/${id}`, { since: 'now' });
          await world.ask(who, host, `PUT /${name}/_local/checkpoint-notify`, { since: 'now' });
        }
      },
    };
    const kinds = Object.keys(events) as (keyof typeof events)[];
    for (let round = 0; round < 2; round++) {
      for (const kind of random.sample([...kinds, 'create', 'write', 'write', 'write'] as const, 11)) {
        world.say(`── ${kind}`);
        await events[kind]();
        await time.wait(random.pick([1, 50, 500]));
      }
      await Promise.all(faults);
      await Operator.of(world).untilCalm();
      await worker.untilDone(boards);
    }
    await events.restartWorker('crash');
    await worker.untilDone(boards);
    expect(worker.done.filter((change) => strangers.includes(change.split(' ')[0]!))).toEqual([]);
    await world.eventually('erased data is gone', async () => {
      const left = (await positionIds(world)).filter((id) => !boards.has(id.split('/').at(-1)!));
      return left.length === 0 ? undefined : `deleted databases have the positions ${left}`;
    });
  }),
);

it.each([
  [{ strategy: 'single-leader' }, three, 1],
  [{ strategy: 'multi-leader' }, ['east', 'west', 'west'], 2],
  [{ strategy: 'leaderless' }, four, 3],
] as const)(
  'goes on at each node with %o in the regions %o, and gets a change at most %i times',
  (replication, regions, feeds) =>
    expectToHoldOn(regions, async (world) => {
      await writeTemplates(world, replication);
      const name = await createBoard(world, boardOf(1), 1);
      const worker = new Worker(world, 'board');
      for (const [turn, url] of [...world.cluster.urls, ...world.cluster.urls].entries()) {
        const end = worker.start([url]);
        await world.insist('anna', `PUT /${name}/turn-${turn}`, {});
        await worker.untilDone([name]);
        await end('stop');
      }
      const counts = worker.done.map((change) => worker.done.filter((other) => other === change).length);
      expect(Math.max(...counts)).toBeLessThanOrEqual(feeds);
    }),
);

it('does not take the answer of a region that lags behind the one that told of a change', () =>
  expectToHoldOn(['east', 'west', 'west'], async (world) => {
    await writeTemplates(world, { strategy: 'multi-leader' });
    const name = await createBoard(world, boardOf(1), 1);
    const [east, west, otherWest] = world.cluster.members;
    const worker = new Worker(world, 'board');
    worker.start([west!.url, otherWest!.url], (url, init) =>
      world.fetchOf('admin')(String(url).includes('/_changes') ? String(url).replace(west!.url, east!.url) : url, init),
    );
    await worker.untilDone([name]);
    await Operator.of(world).untilCalm();
    const heal = world.network.cut((from, to) => [from, to].includes(new URL(east!.url).hostname));
    expect((await world.ask('anna', west!, `PUT /${name}/late`, {})).status).toBe(201);
    // The other region may repeat the first change, so the number of changes proves nothing.
    await world.eventually('feeds skip nothing', async () =>
      worker.done.some((change) => change.startsWith(`${name} late `)) ? undefined : 'late is missing',
    );
    heal();
  }));

it('leaves a node that is cut off', () =>
  expectToHoldOn(three, async (world) => {
    await writeTemplates(world, {});
    const name = await createBoard(world, boardOf(1), 1);
    const worker = new Worker(world, 'board');
    worker.start(world.cluster.urls);
    await worker.untilDone([name]);
    const heal = world.network.cut((from, to) => [from, to].includes(new URL(world.cluster.urls[0]!).hostname));
    await world.insist('anna', `PUT /${name}/late`, {}, 409);
    await worker.untilDone([name]);
    heal();
  }));

it('waits for templates that are gone for a while, as during a restore', () =>
  expectToHoldOn(one, async (world) => {
    await writeTemplates(world, {});
    const name = await createBoard(world, boardOf(1), 1);
    const worker = new Worker(world, 'board');
    worker.start(world.cluster.urls);
    await worker.untilDone([name]);
    await world.insist('admin', 'DELETE /_templates');
    await world.insist('admin', `PUT /${name}/without-a-position`, {});
    await worker.untilDone([name]);
    const host = world.cluster.members[0]!;
    await host.kill();
    await world.cluster.start(host);
    await world.time.wait(60_000);
    await writeTemplates(world, {});
    await world.insist('anna', `PUT /${name}/late`, {}, 409);
    await worker.untilDone([name]);
  }));

it('makes no request for an idle database, and two for a change', () =>
  expectToHoldOn(one, async (world) => {
    await writeTemplates(world, {});
    const boards = await Promise.all(Array.from({ length: 20 }, (_, id) => createBoard(world, boardOf(id), 1)));
    const worker = new Worker(world, 'board');
    const end = worker.start(world.cluster.urls);
    await worker.untilDone(boards);
    await end('stop');
    await world.insist('anna', `DELETE /${boards.pop()}`);
    const requests: string[] = [];
    worker.start(world.cluster.urls, recording(world, requests));
    await world.time.wait(40_000);
    await world.insist('anna', `PUT /${boards[7]}/new`, {});
    await world.time.wait(40_000);
    expect(requests.map((request) => request.replace(/worker%2F.*/, '…'))).toEqual([
      'GET /_templates/_local_docs',
      'GET /_template_updates',
      'DELETE /_templates/_local/…',
      `GET /${boards[7]}/_changes`,
      'PUT /_templates/_local/…',
    ]);
    expect([worker.done.length, (await positionIds(world)).length, worker.faults]).toEqual([21, 19, []]);
  }));

it('serves a quiet database beside a busy one and failing ones, and names those that fail', () =>
  expectToHoldOn(one, async (world) => {
    await writeTemplates(world, {});
    const create = (kind: string, length: number, documents: number) =>
      Promise.all(Array.from({ length }, (_, id) => createBoard(world, boardOf(`${kind}${id}`), documents)));
    const [busy, failing] = [await create('busy', 1, 110), await create('failing', 9, 1)];
    const quiet = await createBoard(world, boardOf('quiet'), 1);
    let isFailing = true;
    const worker = new Worker(world, 'board');
    worker.onChange = () => world.time.wait(1_000);
    worker.start(world.cluster.urls, async (url, init) =>
      isFailing && /failing\d\/_changes/.test(String(url))
        ? Response.json({ error: 'service_unavailable', reason: 'No replica answers.' }, { status: 503 })
        : world.fetchOf('admin')(url, init),
    );
    await worker.untilDone([quiet, ...busy]);
    expect(worker.done.findIndex((change) => change.startsWith(quiet))).toBeLessThan(50);
    expect(String(worker.faults)).toContain(`The worker cannot read ${failing[0]}`);
    isFailing = false;
    await worker.untilDone(failing);
  }));

it('refuses wrong calls at once, and waits for a node that is down', () =>
  expectToHoldOn(one, async (world) => {
    const firstOf = (credentials: { name: string; password: string }, template: string, checkpoint = 'notify') => {
      const tercet = connect(world.cluster.urls, { credentials, fetch: world.cluster.fetch });
      return (async () => {
        for await (const change of followTemplate(tercet, template, { checkpoint })) return change;
        return undefined;
      })();
    };
    const admin = credentialsOf('admin');
    await expect(firstOf(admin, 'board')).rejects.toThrow('404 not_found: There is no template board');
    await writeTemplates(world, {});
    const name = await createBoard(world, boardOf(1), 1);
    await expect(firstOf(admin, 'baord')).rejects.toThrow('There is no template baord: did you mean board?');
    await expect(firstOf({ ...admin, password: 'wrong' }, 'board')).rejects.toThrow('Name or password is incorrect');
    await expect(firstOf(credentialsOf('anna'), 'board')).rejects.toThrow('You are not a server admin');
    await expect(firstOf(admin, 'board', 'a/b')).rejects.toThrow('checkpoint must name the worker');
    const host = world.cluster.members[0]!;
    await host.kill();
    const first = firstOf(admin, 'board');
    await world.time.wait(100_000);
    await world.cluster.start(host);
    expect(await first).toMatchObject({ database: name, id: 'card-0', document: { _id: 'card-0' } });
    // The loop has not asked for the next change.
    expect(await firstOf(admin, 'board')).toMatchObject({ id: 'card-0' });
  }));
