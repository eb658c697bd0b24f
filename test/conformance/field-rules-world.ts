/** Three whole nodes on a held clock, for the tests of `fields`. A partition, an election or a restart costs no wall time there. */

import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { Database } from '../../src/storage/database/database.ts';
import { withHeldProcess } from '../whole-nodes/machines/held-process.ts';
import { HeldTime } from '../whole-nodes/machines/held-time.ts';
import type { Host } from '../whole-nodes/machines/host.ts';
import { credentialsOf, isOk, textOf, World } from '../whole-nodes/world.ts';

export type Fields = ReturnType<typeof JSON.parse>;

export class ThreeNodes {
  readonly world: World;
  /** A partition leaves the first node alone. */
  readonly hosts: readonly [Host, Host, Host];
  readonly clientOptions;
  readonly #random = new SeededRandom(1);
  #databases = 0;

  /** Opens the nodes before the tests of the present suite, and closes them afterwards. */
  constructor(regions: readonly (string | undefined)[]) {
    const directory = join(tmpdir(), `tercet-fields-${crypto.randomUUID()}`);
    this.world = new World(new HeldTime(), 1, { regions, databases: [] }, directory);
    const { cluster } = this.world;
    this.hosts = cluster.members as [Host, Host, Host];
    this.clientOptions = { credentials: credentialsOf('admin'), fetch: cluster.fetch };
    beforeAll(() =>
      this.run(async () => {
        await Promise.all(this.hosts.map((host) => cluster.start(host)));
        await this.untilReady();
      }),
    );
    afterAll(() => this.run(() => cluster.close()).finally(() => rmSync(directory, { recursive: true, force: true })));
  }

  /** Time passes only in here. An error in the log of a node ends the work. */
  async run(work: () => Promise<void>): Promise<void> {
    const { broken, time } = this.world;
    await withHeldProcess(time, this.#random, () => time.run(Promise.race([work(), broken]), 3_600_000));
  }

  async ok(host: Host, line: string, body?: unknown): Promise<Fields> {
    const answer = await this.world.ask('admin', host, line, body);
    if (!isOk(answer)) throw new Error(`${line} at ${host.name}: ${textOf(answer)}`);
    return answer.json;
  }

  /** Waits until each node gives these answers. */
  async untilAll(look: (host: Host) => unknown, wanted: unknown): Promise<void> {
    const { time } = this.world;
    const [untilMs, all] = [time.ranMs + 60_000, this.hosts.map(() => wanted)];
    let seen = await Promise.all(this.hosts.map(look));
    for (let pauseMs = 20; !isDeepStrictEqual(seen, all) && time.ranMs < untilMs; pauseMs *= 1.5) {
      await time.wait(pauseMs);
      seen = await Promise.all(this.hosts.map(look));
    }
    expect(seen).toEqual(all);
  }

  untilReady(): Promise<void> {
    return this.untilAll(async (host) => (await this.world.ask('admin', host, 'GET /readyz')).status, 200);
  }

  replicaAt(host: Host, name: string): Database {
    return host.serving!.node.databases.get(name) as unknown as Database;
  }

  /** A new database with the document `card`, which every node has. */
  async create(replication: Fields, card: object): Promise<string> {
    const name = `db${++this.#databases}`;
    await this.world.insist('admin', `PUT /${name}`, { replication });
    await this.untilRules(name, replication.fields);
    await this.world.insist('admin', `PUT /${name}/card`, card);
    await this.untilCard(name, card);
    return name;
  }

  untilRules(name: string, fields: object | undefined): Promise<void> {
    const rulesAt = (host: Host) => host.serving!.node.databases.has(name) && this.replicaAt(host, name).fieldRules();
    return this.untilAll(rulesAt, fields);
  }

  /** The live sides of the card in the replica of one node, the winner first. */
  sidesAt(host: Host, name: string): readonly Fields[] {
    return this.replicaAt(host, name)
      .readOpenRevisions('card', 'all')
      .flatMap((leaf) => (leaf.kind === 'found' && !leaf.document.deleted ? [leaf.document.body] : []))
      .map((body) => JSON.parse(Buffer.from(body).toString()));
  }

  /** Waits until every replica has the card without a conflict, and as the same revision. */
  async untilCard(name: string, card: object): Promise<void> {
    const winnerAt = (host: Host) => this.replicaAt(host, name).allDocumentsByIds(['card'])[0]?.revision;
    const look = (host: Host) => ({
      sides: this.sidesAt(host, name).map(({ yjs, ...fields }) => fields),
      isAgreed: winnerAt(host) === winnerAt(this.hosts[0]),
    });
    await this.untilAll(look, { sides: [card], isAgreed: true });
  }

  /** Cuts the first node off, as the leader of the cluster. @returns a function that heals the cut */
  async partition(): Promise<() => void> {
    await this.untilAll(async (host) => {
      const { leader } = (await this.world.ask('admin', host, 'GET /_cluster')).json;
      if (leader === host.name && leader !== 'n1')
        await this.world.ask('admin', host, 'POST /_cluster/promote', { node: 'n1' });
      return leader;
    }, 'n1');
    await this.world.time.wait(200);
    return this.world.network.cut((from, to) => (from === 'n1.test') !== (to === 'n1.test'));
  }
}
