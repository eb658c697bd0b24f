/**
 * A continuous backup runs beside the other steps. After all other checks, every disk is lost, and the operator rebuilds the cluster
 * from one of the points. The command is killed, nodes crash, and a stranger asks for Anna's name. The cluster must equal the point.
 */

import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { SeededRandom } from '../../../simulation/random.ts';
import { readBackupFileLines } from '../../../src/tools/backup/format/backup-file.ts';
import { formatPointTime } from '../../../src/tools/backup/points/manifest.ts';
import { runAttachmentsCommand } from '../../../src/tools/cli/attachments.ts';
import { runBackupCommand } from '../../../src/tools/cli/backup.ts';
import { runRebuildCommand } from '../../../src/tools/cli/rebuild.ts';
import { pointsDirectoryOf } from '../backups.ts';
import { replaceProperties } from '../machines/held-process.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import type { Revision } from '../model/documents.ts';
import { exitOfRefusal, Operator } from '../operator.ts';
import { agreedLeaves } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { isOk, textOf, type World } from '../world.ts';
import { step as keepPoints, PointsTarget } from './keep-points.ts';
import { step as restart } from './restart.ts';

const law = 'a restored backup equals its source';

export const step: Step = {
  weight: 1,
  run(world, random) {
    world.keep('rebuild', () => world.endings.destroy.push(() => rebuildFromPoint(world, random.fork('rebuild'))));
    return keepPoints.run(world, random);
  },
};

async function rebuildFromPoint(world: World, random: SeededRandom): Promise<void> {
  const [operator, target] = [Operator.of(world), PointsTarget.of(world, random)];
  const points = await target.verify();
  const named = random.chance(0.7) ? random.pick(points) : undefined;
  const { at, number } = named ?? points.at(-1)!;
  const wanted = await readContents(await target.saveAsFile(at));
  const words = [pointsDirectoryOf(world), ...(named ? ['--at', formatPointTime(at)] : [])];
  while ((await rebuildEmptyNodes(world, random, words)) === 'name is taken');
  await operator.untilCalm();

  for (const database of world.databases)
    if (wanted.has(database.name))
      database.documents.judge(await agreedLeaves(world, database), target.beganAtMs.get(number));
  await world.insist('anna', 'GET /_session');
  const file = join(world.directory, 'rebuilt.backup');
  await operator.insist(runBackupCommand, random, file);
  expectEqual(world, 'The rebuilt cluster', await readContents(file), wanted);
  for (const key of wanted.keys()) if (isOfOneReplica(key, wanted)) await expectAtSomeNode(world, key);

  const { targets } = (await world.insist('admin', 'GET /_backup/targets')).json;
  if (targets[0]?.target !== pointsDirectoryOf(world)) throw new BrokenPromise(law, 'The cluster expects no points.');
  // The backup command starts again. The next loss may begin with any of the new points.
  await (await target.start(random)).runOnce();
  const added = (await target.verify()).slice(points.length);
  if (added.length === 0) throw new BrokenPromise(law, 'The rebuilt cluster gives no complete point.');
  for (const point of added)
    expectEqual(world, `The point ${point.number}`, await readContents(await target.saveAsFile(point.at)), wanted);
  if (world.hasBucket) await operator.insist(runAttachmentsCommand, random, 'check');
}

/** The steps of docs/operating/lost-cluster.md, but with sign-up on. */
async function rebuildEmptyNodes(world: World, random: SeededRandom, words: readonly string[]) {
  const { cluster } = world;
  const operator = Operator.of(world);
  await operator.fault(async () => {
    world.say('all disks are lost');
    await Promise.all(cluster.members.map((host) => host.kill()));
    for (const host of cluster.members) host.replaceDisk();
    cluster.options = { ...cluster.options, signUp: true };
    await Promise.all(cluster.members.map((host) => cluster.start(host)));
  });
  await world.eventually('the cluster recovers', async () => {
    const answers = await Promise.all(cluster.members.map((host) => world.ask('admin', host, 'GET /readyz')));
    return answers.every(isOk) ? undefined : answers.map(textOf).join('\n');
  });

  const stranger = new Stranger(world, random.fork(`stranger ${random.hex(4)}`));
  let last = { code: 1, said: '' };
  const run = async () => {
    last = await operator.run(runRebuildCommand, random.pick(cluster.members), ...words).catch(exitOfRefusal);
    return last.code === 1 ? last.said : undefined;
  };
  for (let left = random.between(1, 5); left > 0 && last.code === 1; left -= 1)
    await interrupt(world, random, stranger, run);
  if (last.code === 1) await world.despiteFaults(run);
  await stranger.leave();
  const { code, said } = last;
  if (code === 2 && stranger.mayHaveName && said.includes('the account anna')) return 'name is taken';
  // The full point at the end rightly names a node that is down, and a cluster that has shrunk has fewer replicas.
  const isExplained =
    said.includes(', incomplete\n') || (cluster.members.length < 3 && /: n \d in place of/.test(said));
  if (code === 0 || (code === 3 && isExplained)) return 'rebuilt';
  throw new BrokenPromise(law, `tercet rebuild exits with ${code}: ${said}`);
}

/** Kills the command, or restarts a node under it. The writes of the command time the fault, because each one begins a new state. */
async function interrupt(world: World, random: SeededRandom, stranger: Stranger, run: () => Promise<unknown>) {
  const [strangerAt, faultAt] = [random.between(1, 20), random.between(1, 25 + 8 * world.databases.length)];
  const [real, kill] = [fetch, new AbortController()];
  async function strike(request: string): Promise<void> {
    // The request may not arrive, or be halfway done, or only lose its answer.
    await world.time.wait(random.between(0, 15));
    if (random.chance(0.5)) return restart.run(world, random);
    world.say(`the command is killed after ${request}`);
    kill.abort(new TypeError('fetch failed', { cause: new Error('killed') }));
  }
  let [writes, fault] = [0, Promise.resolve()];
  const counting: typeof fetch = async (url, init = {}) => {
    kill.signal.throwIfAborted();
    if (init.method !== 'GET') {
      writes += 1;
      if (writes === strangerAt) stranger.come();
      if (writes === faultAt) fault = strike(`${init.method} ${url}`).catch(world.fail);
    }
    const answer = await real(url, { ...init, signal: AbortSignal.any([kill.signal, init.signal ?? kill.signal]) });
    kill.signal.throwIfAborted();
    return answer;
  };
  await Operator.of(world).fault(async () => {
    await run().finally(replaceProperties([globalThis, { fetch: counting }]));
    await fault;
  });
}

/** Signs up as Anna again and again, and tries her databases with the new password. */
class Stranger {
  mayHaveName = false;
  readonly #world: World;
  readonly #random: SeededRandom;
  #trying: Promise<void> | undefined;
  #isLeaving = false;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
  }

  come(): void {
    this.#trying ??= this.#keepTrying().catch(this.#world.fail);
  }

  async leave(): Promise<void> {
    this.#isLeaving = true;
    await this.#trying;
  }

  async #keepTrying(): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    const account = { name: 'anna', password: "a stranger's password", type: 'user', roles: [] };
    const signUp = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(account) };
    const read = { headers: { authorization: `Basic ${btoa(`${account.name}:${account.password}`)}` } };
    for (let isLast = false; !isLast; await world.time.wait(random.between(1, random.pick([20, 500])))) {
      isLast = this.#isLeaving;
      const answer = await this.#ask(`/_users/org.couchdb.user:${account.name}`, signUp);
      if (answer?.ok) world.say('a stranger has signed up as anna');
      else if (answer && ![409, 503].includes(answer.status))
        throw new BrokenPromise('the cluster recovers', `A sign-up gets ${answer.status} ${await answer.text()}`);
      this.mayHaveName ||= answer === undefined || answer.ok || answer.headers.get('tercet-write') === 'unknown';
      const { name } = random.pick(world.databases);
      if (this.mayHaveName && (await this.#ask(`/${name}/_all_docs`, read))?.ok)
        throw new BrokenPromise('rights hold', `A stranger who has signed up as anna reads ${name}.`);
    }
  }

  /** Each request has an address of its own, so that no limit of attempts hides a hole. Undefined: no answer came. */
  #ask(path: string, init: RequestInit): Promise<Response | undefined> {
    const { cluster } = this.#world;
    const remoteAddress = `2001:db8:${this.#random.hex(2)}::1`;
    return cluster.fetch(this.#random.pick(cluster.urls) + path, { ...init, remoteAddress }).catch(() => undefined);
  }
}

/** The settings and rights of each database by its name, and the leaves of each document by `database/id`. */
type Contents = ReadonlyMap<string, readonly Partial<Revision>[]>;

async function readContents(file: string): Promise<Contents> {
  const contents = new Map<string, Partial<Revision>[]>();
  let name = '';
  for await (const { kind, text } of readBackupFileLines(file)) {
    const line = JSON.parse(text);
    if (kind === 'database') {
      name = line.database;
      // The owners and quorums of a leaderless database follow the members, which may have changed since the point.
      const { n, owners, r, w, ...replication } = line.replication;
      contents.set(name, [{ ...line, replication, documents: undefined }]);
    } else if (kind === 'doc' || kind === 'local') {
      // Leaves share their ancestors, so the length of each history depends on the order of their arrival.
      const { _revisions, ...leaf } = line[kind];
      const key = `${name}/${leaf._id}`;
      contents.set(key, [...(contents.get(key) ?? []), leaf]);
    }
  }
  return contents;
}

/** Only a log copies local documents. Elsewhere they stay where the restore has put them, and a backup has those of the node that it asks. */
function isOfOneReplica(key: string, contents: Contents): boolean {
  const [name, local] = key.split('/_local/');
  return local !== undefined && strategyOf(name!, contents) !== 'single-leader';
}

function expectAtSomeNode(world: World, key: string): Promise<void> {
  return world.eventually(law, async () => {
    const answers = await Promise.all(world.cluster.members.map((host) => world.ask('admin', host, `GET /${key}`)));
    return answers.some(isOk) ? undefined : `No node has ${key}: ${answers.map(textOf).join('\n')}`;
  });
}

/** A restored tombstone keeps its time, so leaderless replicas forget it when the lost cluster would have. */
function isOldTombstone(world: World, key: string, contents: Contents): boolean {
  const database = world.databases.find(({ name }) => key.startsWith(`${name}/`));
  if (database === undefined || strategyOf(database.name, contents) !== 'leaderless') return false;
  return contents.get(key)!.every(({ _deleted, _id }) => _deleted && database.documents.hasOldDeletion(_id!));
}

function strategyOf(name: string, contents: Contents): string | undefined {
  const [database] = (contents.get(name) ?? []) as readonly { readonly replication?: { readonly strategy: string } }[];
  return database?.replication?.strategy;
}

function expectEqual(world: World, subject: string, found: Contents, wanted: Contents): void {
  for (const key of new Set([...wanted.keys(), ...found.keys()])) {
    const [has, ofPoint] = [found.get(key), wanted.get(key)];
    // The new cluster goes on with the conflicts and the replications of the point.
    const hasConflict = (ofPoint ?? []).filter(({ _deleted }) => !_deleted).length > 1;
    if (has === undefined && (isOfOneReplica(key, wanted) || isOldTombstone(world, key, wanted))) continue;
    if (hasConflict || /^mirror-\w+\//.test(key) || isDeepStrictEqual(new Set(has), new Set(ofPoint))) continue;
    throw new BrokenPromise(
      law,
      `${subject} has ${JSON.stringify(has)} as ${key}, the point ${JSON.stringify(ofPoint)}`,
    );
  }
}
