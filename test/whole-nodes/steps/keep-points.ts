/** A continuous backup runs for a while and is killed. Commands of several steps share one target, so one of them may have to stop. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SeededRandom } from '../../../simulation/random.ts';
import { createDirectoryObjectStore } from '../../../src/storage/objects/directory-object-store.ts';
import type { ObjectStore } from '../../../src/storage/objects/object-store.ts';
import { createRunningNodeClient, NodeAdminRequestError } from '../../../src/tools/admin/running-node-client.ts';
import { createPointCapturer, type PointCapturer } from '../../../src/tools/backup/capture/point-capturer.ts';
import { readBackupFileLines } from '../../../src/tools/backup/format/backup-file.ts';
import { ContinuousBackup } from '../../../src/tools/backup/points/continuous-backup.ts';
import { findPoint } from '../../../src/tools/backup/points/find-point.ts';
import { isCompletePoint } from '../../../src/tools/backup/points/manifest.ts';
import { withPointAsBackupFile } from '../../../src/tools/backup/points/point-file.ts';
import { AnotherPointWriterError } from '../../../src/tools/backup/points/point-writer.ts';
import { verifyPoints } from '../../../src/tools/backup/points/verify-points.ts';
import { runRestoreCommand } from '../../../src/tools/cli/restore.ts';
import { pointsDirectoryOf, takeBackupAtRest } from '../backups.ts';
import { admin } from '../machines/cluster.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { agreedLeaves } from '../replicas.ts';
import type { Step } from '../steps.ts';
import type { World } from '../world.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const target = PointsTarget.of(world, random);
    const kill = new AbortController();
    const everyMs = random.between(500, 4_000);
    const running = target
      .start(random, kill.signal)
      .then((backup) => backup.runUntilAborted(everyMs, kill.signal))
      .catch((error: unknown) => {
        const isExpected = error instanceof AnotherPointWriterError || error instanceof NodeAdminRequestError;
        if (!isExpected && !kill.signal.aborted) world.fail(error);
        world.say(`the continuous backup ends: ${error}`);
      });
    await world.time.wait(random.between(5_000, 30_000));
    kill.abort();
    await running;
  },
};

/** A local document has no row in the feed. */
const bookmarkId = '_local/bookmark';

export class PointsTarget {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #store: ObjectStore;
  /** By the number of a point: it has all writes that were acknowledged before this time. */
  readonly beganAtMs = new Map<number, number>();
  readonly #progress = { print: (text: string) => this.#world.say(`points: ${text}`), show() {}, clear() {} };

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
    this.#store = createDirectoryObjectStore(pointsDirectoryOf(world));
  }

  /** The target that the steps of a run share, and that its end checks. */
  static of(world: World, random: SeededRandom): PointsTarget {
    return world.keep('points', () => {
      const made = new PointsTarget(world, random.fork('checks'));
      world.endings.check.push(() => made.check());
      return made;
    });
  }

  async start(random: SeededRandom, signal?: AbortSignal): Promise<ContinuousBackup> {
    const { cluster, time } = this.#world;
    const { json } = await this.#world.insist('admin', 'GET /');
    const node = createRunningNodeClient(random.pick(cluster.members).url, { credentials: admin });
    const real = createPointCapturer(node, this.#progress);
    let beganAtMs = 0;
    const capturer: PointCapturer = {
      report: (point) => real.report(point),
      capture: (options) => {
        beganAtMs = time.monotonic();
        return real.capture(options);
      },
    };
    const put: ObjectStore['put'] = async (name, ...rest) => {
      const outcome = await this.#store.put(name, ...rest);
      const number = /(\d+)\.manifest$/.exec(name)?.[1];
      if (number !== undefined && outcome === 'created') this.beganAtMs.set(Number(number), beganAtMs);
      return outcome;
    };
    const refuse = async (name: string) =>
      this.#world.fail(new BrokenPromise('points stay whole', `A backup without --keep deletes ${name}.`));
    return ContinuousBackup.open({
      ...{ capturer, random, signal, clock: time, cluster: json.uuid, progress: this.#progress },
      ...{ store: { ...this.#store, put, delete: refuse }, beginsChain: false, everyMs: undefined, keepMs: undefined },
    });
  }

  async check(): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    const law = 'a point equals a full backup';
    await world.eventually('the cluster recovers', async () => {
      const backup = await this.start(random);
      // The first point of a command compares all databases. Only a later one relies on the changes that the node has noted.
      await backup.runOnce();
      await world.insist('admin', `PUT /_users/${bookmarkId}`, { page: random.hex(4) });
      if (await backup.runOnce()) return undefined;
      // A point rightly names a replica that one node has set aside as a gap.
      await Operator.of(world).deleteNodeLocalCopies();
      return 'a cluster that is well gives no complete point';
    });
    const full = await takeBackupAtRest(world, random);
    if (full === undefined) throw new BrokenPromise(law, 'A cluster that is well gives no whole backup.');
    const [inPoint, inFile] = [await this.#describe(await this.saveAsFile(undefined)), await this.#describe(full.file)];
    if (inPoint !== inFile) throw new BrokenPromise(law, `The last point has ${inPoint}, a full backup ${inFile}`);

    const { at, number } = random.pick(await this.verify());
    const database = random.pick(world.databases);
    const copy = `point-${number}`;
    const file = await this.saveAsFile(at);
    await Operator.of(world).insist(runRestoreCommand, random, file, '--database', database.name, '--as', copy);
    database.documents.judge(await agreedLeaves(world, database, copy), this.beganAtMs.get(number));
  }

  /** @returns the complete points */
  async verify() {
    const { chains, lostAttachments } = await verifyPoints(this.#store, this.#reading);
    const harm = [...chains.flatMap(({ damage }) => damage), ...lostAttachments];
    if (harm.length > 0) throw new BrokenPromise('points stay whole', harm.join('\n'));
    return chains.flatMap(({ whole }) => whole).filter(isCompletePoint);
  }

  get #reading() {
    return { progress: this.#progress, openBucket: () => this.#world.bucket.store };
  }

  async saveAsFile(atMs: number | undefined): Promise<string> {
    const path = join(this.#world.directory, 'point.backup');
    let text = '';
    await withPointAsBackupFile(await findPoint(this.#store, atMs), this.#reading, async (file) => {
      for await (const line of readBackupFileLines(file)) text += `${line.text}\n`;
    });
    writeFileSync(path, text);
    return path;
  }

  /** The bookmark, and the rights and the live leaves of the run's databases, on which all replicas agree by now. */
  async #describe(file: string): Promise<string> {
    const facts: string[] = [];
    let name: string | undefined;
    for await (const { kind, text } of readBackupFileLines(file)) {
      const { database, doc, local, security } = JSON.parse(text);
      if (kind === 'database') name = this.#world.databases.find((each) => each.name === database)?.name;
      if (name !== undefined && kind === 'database') facts.push(`${name} ${JSON.stringify(security)}`);
      if (name !== undefined && kind === 'doc' && !doc._deleted) facts.push(`${name}/${doc._id} ${doc._rev}`);
      if (local?._id === bookmarkId) facts.push(`${bookmarkId} ${local.page}`);
    }
    return facts.sort().join(', ');
  }
}
