/**
 * Clients of each region, and phones. A client reads a document at any node of its region, and edits one of the sides that it saw.
 * Sometimes it settles a conflict by itself. A phone edits its own replica, and copies now and then.
 */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { SimulatedEdit, ToldRevision } from './content.ts';
import type { RegionsRecord } from './history.ts';
import type { ReplicatingPhone } from './phone.ts';
import type { RegionNode } from './region-node.ts';
import { clientsOf, type SimulatedRegion, type SimulatedRegions } from './regions.ts';
import type { RegionRequest, RegionResponse } from './requests.ts';

export interface RegionsWorkloadOptions {
  readonly world: SimulatedWorld;
  readonly regions: SimulatedRegions;
  readonly documents: number;
  readonly deletions: number;
  readonly thinkMsMax: number;
}

interface Client {
  readonly region: string;
  readonly nodes: readonly RegionNode[];
  readonly random: SeededRandom;
  /** Called after each acknowledgement. */
  readonly heard?: () => void;
}

const clientTimeoutMs = 1_500;
/** The longest time that a phone stays offline. */
const offlineMsMax = 2_500;
const lastSyncMs = 200;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class RegionsWorkload {
  readonly #options: RegionsWorkloadOptions;
  readonly #records: RegionsRecord[] = [];
  #isActive = true;
  #values = 0;

  constructor(options: RegionsWorkloadOptions) {
    this.#options = options;
  }

  start(): void {
    const { regions, world } = this.#options;
    for (const { name, nodes } of regions.regions)
      this.#think({ region: name, nodes, random: world.random.fork(`client of ${name}`) });
    for (const phone of regions.phones) this.#useOffline(phone, world.random.fork(`user of ${phone.name}`));
  }

  /**
   * Starts another client in a region, which asks only these nodes, to see whether its writes are acknowledged.
   * @param heard called after each acknowledgement
   */
  probe(region: SimulatedRegion, nodes: readonly RegionNode[], heard: () => void): void {
    const random = this.#options.world.random.fork(`probe of ${region.name}`);
    this.#think({ region: region.name, nodes, random, heard });
  }

  /** From now on nobody edits. Phones go on copying. */
  stop(): void {
    this.#isActive = false;
  }

  records(): readonly RegionsRecord[] {
    return this.#records;
  }

  #think(client: Client): void {
    const { random, region } = client;
    const { thinkMsMax, world } = this.#options;
    world.after(microsecondsOf(random.next() * thinkMsMax), () => {
      if (!this.#isActive) return;
      const id = this.#someId(random);
      this.#ask(client, { kind: 'read', id }, (read) => {
        if (read.kind !== 'leaves') return this.#think(client);
        const edit = this.#editOf(id, read.leaves, random);
        this.#ask(client, { kind: 'edit', edit }, (answer) => {
          const told = answer.kind === 'written' ? answer : { revision: undefined, durableOn: [] };
          if (answer.kind === 'written') client.heard?.();
          this.#note({ ...edit, place: region, ...told });
          this.#think(client);
        });
      });
    });
  }

  #useOffline(phone: ReplicatingPhone, random: SeededRandom): void {
    const { world } = this.#options;
    const pauseMs = this.#isActive ? random.next() * offlineMsMax : lastSyncMs;
    world.after(microsecondsOf(pauseMs), () => {
      for (let edits = this.#isActive ? random.between(0, 3) : 0; edits > 0; edits -= 1) this.#editOn(phone, random);
      const region = random.pick(this.#options.regions.regions);
      const node = random.pick(region.nodes);
      world.note(phone.name, 'copies', node.name);
      phone.sync(region.name, this.#options.regions.lines.connect(phone.name, node.name), () =>
        this.#useOffline(phone, random),
      );
    });
  }

  #editOn(phone: ReplicatingPhone, random: SeededRandom): void {
    const id = this.#someId(random);
    phone.ask({ kind: 'read', id }, (read) => {
      if (read.kind !== 'leaves') return;
      const { sides: _, ...edit } = this.#editOf(id, read.leaves, random);
      const made = phone.edit(edit);
      this.#note({ ...edit, place: phone.name, revision: made?.revision, durableOn: [] });
    });
  }

  /** Changes one field of a side, or deletes it. */
  #editOf(id: string, leaves: readonly ToldRevision[], random: SeededRandom): SimulatedEdit {
    const live = leaves.filter((leaf) => !leaf.deleted);
    const side = random.chance(0.7) ? live[0] : live.length === 0 ? undefined : random.pick(live);
    const base = side?.revision;
    const sides: readonly RevisionId[] | undefined =
      live.length > 1 && random.chance(0.2) ? live.map(({ revision }) => revision) : undefined;
    const deleted = base !== undefined && random.chance(this.#options.deletions);
    const before = side === undefined ? {} : (JSON.parse(decoder.decode(side.body)) as object);
    this.#values += 1;
    // Two people may also write the same.
    const value = random.chance(0.1) ? 0 : this.#values;
    const fields = Object.entries({ ...before, [random.pick(['a', 'b', 'c'])]: value }).sort(([x], [y]) =>
      x < y ? -1 : 1,
    );
    const body = encoder.encode(JSON.stringify(deleted ? {} : Object.fromEntries(fields)));
    return { id, base, deleted, body, ...(sides && { sides }) };
  }

  #someId(random: SeededRandom): string {
    return `d${random.between(1, this.#options.documents)}`;
  }

  #note(record: Omit<RegionsRecord, 'at'> & Partial<SimulatedEdit>): void {
    const { base, deleted, durableOn, id, place, revision } = record;
    const { world } = this.#options;
    world.note(place, revision === undefined ? 'not written' : 'wrote', { id, base, revision, deleted });
    this.#records.push({ base, deleted, durableOn, id, place, revision, at: world.now() });
  }

  /** Asks any of the client's nodes. No answer in time counts as an unknown outcome. */
  #ask({ nodes, random, region }: Client, request: RegionRequest, done: (answer: RegionResponse) => void): void {
    const { regions, world } = this.#options;
    let isOver = false;
    const finish = (answer: RegionResponse) => {
      if (isOver) return;
      isOver = true;
      cancel();
      done(answer);
    };
    const cancel = world.after(microsecondsOf(clientTimeoutMs), () => finish({ kind: 'unknown' }));
    regions.lines.connect(clientsOf(region), random.pick(nodes).name)(request, finish);
  }
}
