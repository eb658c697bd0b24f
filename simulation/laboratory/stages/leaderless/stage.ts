/** Replicas with the production rounds of reads and writes. The first N nodes are owners, and the others forward requests. */

import type { RevisionId } from '../../../../src/core/document/graph/revision.ts';
import { LeaderlessCluster } from '../../../leaderless/cluster.ts';
import type { LeaderlessNode } from '../../../leaderless/leaderless-node.ts';
import type { ToldRevision } from '../../../leaderless/messages.ts';
import { buildLeaderlessSettings } from '../../../leaderless/settings.ts';
import {
  type LabMachine,
  type LabReplyCallback,
  namesOf,
  type PendingLabRequest,
  type StageContext,
  type StrategyStage,
  visibleDisk,
} from '../../engine/stage.ts';
import { ValueTextTable } from '../values.ts';
import { LeaderlessView, live } from './view.ts';
import { leaderlessWords } from './words.ts';

const timeoutMs = 2_000;
const outcomes = {
  met: 'ok',
  partial: 'partial',
  unknown: 'unknown',
  failed: 'refused',
  conflict: 'conflict',
} as const;

export class LeaderlessStage implements StrategyStage {
  readonly messages = leaderlessWords;
  readonly drainMs = 3_000;
  readonly #lines: StageContext['lines'];
  readonly #cluster: LeaderlessCluster;
  readonly #values = new ValueTextTable();
  readonly #view: LeaderlessView;
  /** The revisions that each client got with its last answer. */
  readonly #seen = new Map<string, readonly RevisionId[]>();

  constructor({ lines, setup, world }: StageContext) {
    const { hasHints = true, isSloppy, preset = 'dynamo', quorum, showsGraphs = false } = setup.settings;
    const names = namesOf(setup, 'node');
    const requested = {
      ...quorum,
      ...(isSloppy && { quorum: 'sloppy' as const }),
      preset,
      hints: hasHints,
      readTimeoutMs: timeoutMs,
      writeTimeoutMs: timeoutMs,
    };
    const settings = buildLeaderlessSettings(requested, names.length);
    const placement = { owners: names.slice(0, settings.n), fallbackNodes: names.slice(settings.n) };
    this.#lines = lines;
    this.#view = new LeaderlessView(this.#values, showsGraphs);
    this.#cluster = new LeaderlessCluster({ world, nodes: names.length, settings, placement, canary: {} });
    for (const { disk } of this.#cluster.nodes) disk.setCondition(visibleDisk);
    lines.include(this.#cluster.network, (flight) => this.#view.saidBy(flight, this.#cluster.node(flight.from)));
  }

  start(): void {
    this.#cluster.start();
  }

  machine(name: string): LabMachine {
    const node = this.#cluster.node(name);
    return {
      clock: node.clock,
      start: () => node.start(node.disk.content().length === 0),
      crash: () => node.crash(),
      pause() {
        node.pause();
        node.disk.hold();
      },
      resume() {
        node.disk.release();
        node.resume();
      },
    };
  }

  look(name: string) {
    return this.#view.stateOf(this.#cluster.node(name));
  }

  serve(request: PendingLabRequest, reply: LabReplyCallback): void {
    const node = this.#cluster.node(request.node);
    node.run(() => (node.isOwner() ? this.#coordinate(node, request, reply) : this.#forward(node, request, reply)));
  }

  #forward(node: LeaderlessNode, request: PendingLabRequest, reply: LabReplyCallback): void {
    const { network, owners } = this.#cluster;
    const owner = owners.find((one) => one.isUp() && network.areConnected(node.id, one.id));
    if (owner === undefined) return reply({ outcome: 'refused' });
    this.#lines.ask(
      node.id,
      { ...request, node: owner.id },
      (...served) => this.serve(...served),
      (result) => node.run(() => reply(result)),
    );
  }

  #coordinate(node: LeaderlessNode, request: PendingLabRequest, reply: LabReplyCallback): void {
    const { client, document: id } = request;
    const settings = { ...this.#cluster.settings, ...request.quorum };
    if (request.kind === 'read') {
      node.read({ id, settings }, (told) => {
        if (told.kind === 'unreached') return reply({ outcome: 'refused' });
        this.#seen.set(client, revisionsOf(told.leaves));
        reply({ outcome: 'ok', values: this.#view.textsOf(told.leaves), copies: told.from });
      });
      return;
    }
    // A write replaces the siblings that its client has seen, or else the winner.
    const leaves = revisionsOf(node.store()!.leaves(id));
    const [base = leaves[0], ...siblings] = leaves.filter((leaf) => this.#seen.get(client)?.includes(leaf));
    const value = this.#values.add(request.value);
    node.write({ id, base, siblings, deleted: false, value, settings }, (told) => {
      if ('revision' in told) this.#seen.set(client, [told.revision]);
      reply({ outcome: outcomes[told.kind], copies: 'durableOn' in told ? told.durableOn : [] });
    });
  }
}

function revisionsOf(leaves: readonly ToldRevision[]): RevisionId[] {
  return live(leaves).map(({ revision }) => revision);
}
