/**
 * Regions of one node each, which pull from each other with the production replicator. A phone copies both ways with the first
 * node. Revision graphs, winners and merges are production code, too.
 */

import type { RevisionId } from '../../../../src/core/document/graph/revision.ts';
import type { ReplicationEndpointNames, SimulatedEdit, SimulatedReplicaContent } from '../../../regions/content.ts';
import { RegionCommandLedger } from '../../../regions/ledger.ts';
import { replicatorOptions } from '../../../regions/pace.ts';
import { RegionNode } from '../../../regions/region-node.ts';
import { SimulatedReplication } from '../../../regions/replication.ts';
import type { SendRegionRequest } from '../../../regions/requests.ts';
import { RegionsTruth } from '../../../regions/truth.ts';
import type { NodeProcess, SimulatedNode } from '../../../simulated-node.ts';
import { microsecondsOf } from '../../../world.ts';
import {
  type LabReplyCallback,
  namesOf,
  type PendingLabRequest,
  type StageContext,
  type StrategyStage,
} from '../../engine/stage.ts';
import { calmGroup } from '../calm-group.ts';
import { InboundReplications } from './links.ts';
import { PhoneMachine } from './phone-machine.ts';
import { bodyOf, documentsOf, labMessageOfRequest, labMessageOfResponse, sidesOf } from './view.ts';
import { multiLeaderWords } from './words.ts';

const tendTime = microsecondsOf(100);

export class MultiLeaderStage implements StrategyStage {
  readonly messages = multiLeaderWords;
  /** A replication notices a lost question after three seconds. */
  readonly drainMs = 5_500;
  readonly #surroundings: StageContext;
  readonly #nodes = new Map<string, { readonly machine: SimulatedNode; readonly replica: RegionNode }>();
  readonly #links = new Map<string, InboundReplications>();
  readonly #phones = new Map<string, PhoneMachine>();
  /** The sides that each client got with its last read. */
  readonly #seen = new Map<string, readonly RevisionId[]>();

  constructor(surroundings: StageContext) {
    this.#surroundings = surroundings;
    const nodes = namesOf(surroundings.setup, 'node');
    for (const name of nodes)
      this.#addNode(
        name,
        nodes.filter((other) => other !== name),
      );
    for (const name of namesOf(surroundings.setup, 'phone')) this.#addPhone(name, nodes[0]!);
  }

  start(): void {
    for (const name of namesOf(this.#surroundings.setup, 'node', 'phone')) this.machine(name).start();
    this.#tendLater();
  }

  machine(name: string): PhoneMachine | SimulatedNode {
    return this.#phones.get(name) ?? this.#nodes.get(name)!.machine;
  }

  look(name: string): ReturnType<StrategyStage['look']> {
    const machine = this.machine(name);
    const isPhone = machine instanceof PhoneMachine;
    if (!isPhone && !machine.isUp() && machine.process() === undefined) return undefined;
    const sources = this.#surroundings.setup.settings.topology && this.#links.get(name)?.sources();
    const documents = documentsOf(this.#contentOf(name));
    return { role: isPhone ? 'phone' : 'leader', documents, kept: [], ...(sources && { sources }) };
  }

  /** A node that has just started answers once it has elected itself and applied its log. */
  serve(request: PendingLabRequest, reply: LabReplyCallback): void {
    const { world } = this.#surroundings;
    const machine = this.machine(request.node);
    const process = machine.process();
    const isReady = () =>
      machine instanceof PhoneMachine || (machine.isLeader() && machine.applied()?.epochTerm === machine.term());
    const attempt = world.carry((): void =>
      process?.run(() => (isReady() ? this.#answer(request, reply) : world.after(tendTime, attempt))),
    );
    attempt();
  }

  #answer(request: PendingLabRequest, reply: LabReplyCallback): void {
    const { client, document, node } = request;
    const sides = sidesOf(this.#contentOf(node), document);
    const revisions = sides.map(({ revision }) => revision);
    if (request.kind === 'read') {
      this.#seen.set(client, revisions);
      return reply({ outcome: 'ok', values: sides.map(({ value }) => value), copies: [node] });
    }
    // A client settles a conflict only if it has read all sides. Phones know no revisions with several parents.
    const resolves = client !== node && revisions.every((one) => this.#seen.get(client)?.includes(one));
    const body = bodyOf(request, sides[0]?.value);
    this.#write(
      node,
      { id: document, base: revisions[0], deleted: false, body, ...(resolves && { sides: revisions }) },
      reply,
    );
  }

  #write(name: string, edit: SimulatedEdit, reply: LabReplyCallback): void {
    const phone = this.#phones.get(name);
    if (phone !== undefined)
      return reply(phone.replica.edit(edit) ? { outcome: 'ok', copies: [name] } : { outcome: 'conflict' });
    this.#nodes.get(name)!.replica.ask({ kind: 'edit', edit }, (told) => {
      if (told.kind === 'written') reply({ outcome: 'ok', copies: told.durableOn });
      else reply({ outcome: told.kind === 'conflict' || told.kind === 'refused' ? told.kind : 'unknown' });
    });
  }

  #contentOf(name: string): SimulatedReplicaContent {
    return (this.#phones.get(name) ?? this.#nodes.get(name)!).replica.content;
  }

  #addNode(name: string, others: readonly string[]): void {
    const { lines, setup, world } = this.#surroundings;
    const machine = calmGroup(world.part(name), [name], 'elected').node(name);
    const replica = new RegionNode({
      node: machine,
      region: name,
      ledger: new RegionCommandLedger(),
      truth: new RegionsTruth(() => []),
      rule: setup.settings.resolver ?? 'keep',
      fields: setup.settings.fields,
      canary: {},
      note: (what, detail) => world.note(name, what, detail),
      pull: (process, target) => {
        const links = new InboundReplications({
          self: name,
          others,
          topology: setup.settings.topology ?? 'all',
          process,
          pull: (from) => this.#replicate({ from, to: name }, this.#connect(name, from), target, process),
          greet: (to, hearsAll) =>
            lines.send(name, to, { kind: 'greeting', topic: 'routine', values: [], detail: { hearsAll } }, () =>
              this.#links.get(to)?.greeted(name, hearsAll),
            ),
        });
        this.#links.set(name, links);
        return () => links.stop();
      },
    });
    this.#nodes.set(name, { machine, replica });
  }

  #addPhone(name: string, node: string): void {
    const remote = this.#connect(name, node);
    const phone = new PhoneMachine(name, this.#surroundings.world, (process, { ask }) => {
      this.#replicate({ from: node, to: name }, remote, ask, process);
      this.#replicate({ from: name, to: node }, ask, remote, process);
    });
    this.#phones.set(name, phone);
  }

  #replicate(
    link: ReplicationEndpointNames,
    source: SendRegionRequest,
    target: SendRegionRequest,
    { clock, life }: NodeProcess,
  ): SimulatedReplication {
    const random = this.#surroundings.world.random.fork(`${link.from} ${link.to} ${life}`);
    const replicator = { ...replicatorOptions, batchRows: 100 };
    const replication = new SimulatedReplication({ link, source, target, replicator, clock, random, canary: {} });
    replication.start();
    return replication;
  }

  #connect(from: string, to: string): SendRegionRequest {
    const { lines } = this.#surroundings;
    return (request, answer) =>
      lines.send(from, to, labMessageOfRequest(request), () =>
        this.#nodes
          .get(to)!
          .replica.ask(request, (told) =>
            lines.send(to, from, labMessageOfResponse(told, request), () => answer(told)),
          ),
      );
  }

  /** A node takes the lead of its region without waiting for a time-out. Then it pulls, and settles conflicts. */
  #tendLater(): void {
    const { recorder, world } = this.#surroundings;
    world.after(tendTime, () => {
      for (const [name, { machine, replica }] of this.#nodes)
        if (machine.isUp())
          recorder.becauseOfState(name, () => {
            if (machine.isLeader()) replica.tend();
            else machine.request((id) => ({ kind: 'promote', id }));
          });
      this.#tendLater();
    });
  }
}
