/**
 * A lasting replication keeps a mirror of a database, which has a strategy of its own, and often the same `fields`. It usually reaches one
 * of the two through a proxy that refuses, limits, delays and cuts requests until the run ends.
 *
 * The law: at rest, each document is in the mirror or is named as missing, and the status is not well while one is.
 */

import type { SeededRandom } from '../../../simulation/random.ts';
import { runStatusCommand } from '../../../src/tools/cli/status.ts';
import type { ProxyRules } from '../../network/faulty-proxy.ts';
import { editOf, readAndWrite } from '../edits.ts';
import { drawReplication } from '../layout.ts';
import { type ClusterProxy, startProxy } from '../machines/proxy.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { Operator } from '../operator.ts';
import { agreedLeaves, lackedOf, quarantineOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { type Database, isOk, type World } from '../world.ts';
import { step as restart } from './restart.ts';

const law = 'a replication copies or names each document';
const bodyBytesMax = 30_000;
const proxyRules: readonly ProxyRules[] = [
  { faultRate: 0.15, jitterMs: 50 },
  { requestsPerSecond: 5 },
  { delayMs: 50 },
];

interface Mirror {
  readonly database: Database;
  /** Of the mirror, and of the document in `_replicator`. */
  readonly name: string;
  readonly proxy: ClusterProxy;
}

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const database = random.pick(world.databases);
    const name = `mirror-${random.hex(4)}`;
    const { strategy } = drawReplication(random);
    // The mirror has no validation function that could forbid a merge.
    const fields = database.hasValidation ? undefined : database.replication.fields;
    const create = () => world.insist('admin', `PUT /${name}?strategy=${strategy}`, undefined, 412);
    await create();
    if (fields !== undefined) {
      await world.insist('admin', `PUT /${name}/_replication`, { fields });
      await Operator.of(world).untilCalm();
    }
    // The proxy holds no real socket. It stays when clients close, because a rebuilt cluster goes on with the replication.
    const proxy = await startProxy({ ...world.surroundings, random }, world.cluster);
    proxy.rules = random.pick(proxyRules);
    const mirror = { database, name, proxy };
    const way = random.pick(['directly', 'by a pull', 'by a push', 'by a push'] as const);
    const replication = {
      source: way === 'by a pull' ? proxy.urlOf(database.name) : database.name,
      target: way === 'by a push' ? proxy.urlOf(name) : name,
      continuous: true,
      // The validation function would refuse the admin's replication.
      selector: { $not: { _id: { $beginsWith: '_design/' } } },
    };
    await world.insist('admin', `PUT /_replicator/${name}`, replication, 409);
    world.say(`${name} follows ${database.name} ${way}, and its proxy has ${JSON.stringify(proxy.rules)}`);

    // The large document would take the room that other steps count on.
    if (way === 'by a push' && database.quotaBytes === 0) await refuseLargeDocument(world, random, mirror);
    await world.time.wait(random.pick([100, 2_000, 12_000]));
    const event = random.pick(['nothing', 'a new mirror', 'a new mirror', 'the end'] as const);
    if (event === 'the end') return purgeReplication(world, random, mirror);
    // A new mirror would take revisions before it has its `fields`.
    if (event === 'a new mirror' && fields === undefined) {
      await world.insist('admin', `DELETE /${name}`, undefined, 404);
      await create();
      world.say(`${name} is made again`);
      await writeNewDocument(world, random, database);
    }
    world.endings.check.push(async () => {
      await expectWhole(world, mirror);
      if (fields !== undefined) database.card.judge(await agreedLeaves(world, database, name));
    });
  },
};

/** @returns its id. The write may have failed */
async function writeNewDocument(world: World, random: SeededRandom, database: Database, bytes = 0): Promise<string> {
  const id = `note-${random.hex(4)}`;
  await readAndWrite(world, random, { database, id, kind: 'edit', person: 'ben' }, (calls, read, write) =>
    calls.put(editOf(random, { ...read, scan: 'x'.repeat(bytes) }, write)),
  );
  return id;
}

async function namedAsMissing(world: World, { name }: Mirror): Promise<string[]> {
  const { json } = await world.insist('admin', `GET /_scheduler/docs/_replicator/${name}`);
  return json.info?.missing?.documents.map(({ id }: { id: string }) => id) ?? [];
}

/** For a while the proxy takes no large body. The replication passes the document, and must remember it through a restart. */
async function refuseLargeDocument(world: World, random: SeededRandom, mirror: Mirror): Promise<void> {
  const { database, name, proxy } = mirror;
  const { rules } = proxy;
  proxy.rules = { ...rules, bodyBytesMax };
  const large = await writeNewDocument(world, random, database, bodyBytesMax);
  const small = await writeNewDocument(world, random, database);
  const has = async (holder: string, id: string) =>
    isOk(await world.insist('admin', `GET /${holder}/${id}`, undefined, 404));
  const expectNamed = () =>
    world.eventually(law, async () => {
      if ((await has(database.name, small)) && !(await has(name, small))) return `${name} lacks ${small}`;
      if (!(await has(database.name, large))) return undefined;
      if (!(await namedAsMissing(world, mirror)).includes(large)) return `${name} lacks ${large}, and does not name it`;
      const { printed } = await Operator.of(world).run(runStatusCommand, random.pick(world.cluster.members));
      return printed.startsWith('All is well') ? `${name} lacks ${large}, and the status is: ${printed}` : undefined;
    });
  await expectNamed();
  await world.time.wait(random.pick([1, 6_000]));
  await restart.run(world, random);
  await expectNamed();
  world.say(`the proxy of ${name} takes ${large} from now on`);
  proxy.rules = rules;
}

async function purgeReplication(world: World, random: SeededRandom, { database, name }: Mirror): Promise<void> {
  const { _rev } = (await world.insist('admin', `GET /_replicator/${name}`)).json;
  await world.insist('admin', 'POST /_replicator/_purge', { [name]: [_rev] });
  world.say(`the replication of ${name} is purged`);
  await Operator.of(world).untilCalm();
  const late = await writeNewDocument(world, random, database);
  world.endings.check.push(async () => {
    const listed = await world.insist('admin', `GET /_scheduler/docs/_replicator/${name}`, undefined, 404);
    if (isOk(listed) || (await agreedLeaves(world, database, name)).some(({ _id }) => _id === late))
      throw new BrokenPromise('a replication ends with its document', `${name} is still listed, or has got ${late}`);
  });
}

/** The proxy refuses nothing for good any more, so no document may stay missing. */
function expectWhole(world: World, mirror: Mirror): Promise<void> {
  const { database, name } = mirror;
  return world.eventually(law, async () => {
    const waiting = await quarantineOf(world, name);
    for (const revision of waiting) database.documents.checkQuarantined(revision);
    await agreedLeaves(world, database, name);
    const lacked = await lackedOf(
      (await agreedLeaves(world, database)).filter((leaf) => !waiting.some(({ _rev }) => _rev === leaf._rev)),
      async (asked) => (await world.insist('admin', `POST /${name}/_revs_diff`, asked)).json,
    );
    if (lacked.length > 0) return `${name} lacks ${lacked} of ${database.name}`;
    const named = await namedAsMissing(world, mirror);
    return named.length === 0 ? undefined : `${name} is whole, and names ${named} as missing`;
  });
}
