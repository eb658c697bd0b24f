/** A multi-leader database that gets a single leader. The log and the switch are production code; see ../../../switching/node.ts. */

import type { Cluster } from '../../../cluster.ts';
import type { SimulatedNode } from '../../../simulated-node.ts';
import type { Fetched } from '../../../switching/copies.ts';
import { Ledger, type Writing } from '../../../switching/ledger.ts';
import { type Surroundings as Around, SwitchingNode, type Talk } from '../../../switching/node.ts';
import type { Replica, Revision } from '../../../switching/replica.ts';
import type { Written } from '../../../switching/writes.ts';
import { microsecondsOf } from '../../../world.ts';
import { type Asked, namesOf, type Reply, type Stage, type Surroundings } from '../../engine/stage.ts';
import type { Said, ShownDocument } from '../../happening.ts';
import { calmGroup } from '../calm-group.ts';
import { SingleLeaderView } from '../single-leader/view.ts';
import { switchingWords } from './words.ts';

const tendTime = microsecondsOf(100);
const diskMs = 3;
/** Follows the name of a document in a node's copy. */
export const copyMark = '′';

export class SwitchingStage implements Stage {
  readonly messages = switchingWords;
  readonly settlingMs = 4_000;
  readonly #surroundings: Surroundings;
  readonly #cluster: Cluster;
  readonly #nodes = new Map<string, SwitchingNode>();
  readonly #view: SingleLeaderView;
  #writes = 0;

  constructor(surroundings: Surroundings) {
    const { lines, setup, world } = surroundings;
    const names = namesOf(setup, 'node');
    const ledger = new Ledger(names, { strategy: setup.strategy });
    const around: Around = {
      world,
      ledger,
      nodes: this.#nodes,
      origins: new Map(),
      headOf: (name) => name,
      send: (from, to, talk, arrive) => lines.send(from, to, saidBy(talk), arrive),
      delayMs: () => diskMs,
    };
    this.#surroundings = surroundings;
    this.#cluster = calmGroup(world, names, 'elected');
    for (const machine of this.#cluster.nodes) this.#nodes.set(machine.name, new SwitchingNode(machine, around));
    this.#view = new SingleLeaderView({
      textOf: (number) => {
        const command = ledger.commandAt(number);
        return command.kind === 'write' ? command.draft.value : command.kind;
      },
    });
    lines.include(this.#cluster.network, ({ from, message }) => this.#view.saidBy(message, this.machine(from)));
  }

  start(): void {
    this.#cluster.start();
    this.#tendLater();
  }

  machine(name: string): SimulatedNode {
    return this.#cluster.node(name);
  }

  look(name: string): ReturnType<Stage['look']> {
    const state = this.#view.stateOf(this.machine(name));
    const { copy, own } = this.#nodes.get(name)!;
    return (
      state && {
        ...state,
        documents: [...documentsOf(own, ''), ...(copy ? documentsOf(copy, copyMark) : [])],
      }
    );
  }

  switchStrategy(name: string): void {
    const strategy = this.#surroundings.setup.settings.switchesTo!;
    this.#nodes.get(name)!.run(({ leader }) => leader.prepare({ strategy }));
  }

  serve(request: Asked, reply: Reply): void {
    const { document, node } = request;
    this.#nodes.get(node)!.run((life) => {
      if (request.kind === 'read')
        return life.read((replica) =>
          reply(
            replica
              ? { outcome: 'ok', values: valuesOf(replica.leaves(document)), copies: [node] }
              : { outcome: 'refused' },
          ),
        );
      this.#writes += 1;
      const draft = { id: this.#writes, document, value: request.value };
      life.writes.write({ kind: 'write', draft }, ({ kind }) => {
        const holders = [...this.#nodes.values()].filter(({ own }) => own.has(draft.id));
        reply(kind === 'acknowledged' ? { outcome: 'ok', copies: holders.map(({ name }) => name) } : { outcome: kind });
      });
    });
  }

  /** A process that has started takes up its database. */
  #tendLater(): void {
    const { recorder, world } = this.#surroundings;
    world.after(tendTime, () => {
      for (const node of this.#nodes.values())
        if (node.machine.isUp()) recorder.becauseOfState(node.name, () => node.run(() => undefined));
      this.#tendLater();
    });
  }
}

function documentsOf(replica: Replica, mark: string): ShownDocument[] {
  const ids = new Set(replica.feed.map(({ document }) => document));
  return [...ids].sort().map((id) => ({ id: id + mark, values: valuesOf(replica.leaves(id)) }));
}

function valuesOf(revisions: readonly Pick<Revision, 'value'>[]): string[] {
  return revisions.map(({ value }) => value);
}

function saidBy({ content: detail, isAnswer, kind }: Talk): Said {
  const said = (name: string, values: readonly string[] = []): Said => ({
    kind: name,
    topic: kind === 'forward' ? 'client' : 'replication',
    values,
    detail,
  });
  switch (kind) {
    case 'push':
      return isAnswer ? said('stored') : said('revisions', valuesOf(detail as readonly Revision[]));
    case 'fetch':
      return isAnswer ? said('copied', valuesOf((detail as Fetched).revisions)) : said('copy');
    case 'forward': {
      const { kind: outcome } = detail as Written;
      if (isAnswer) return said(outcome === 'acknowledged' ? 'write_ok' : outcome);
      const writing = detail as Writing;
      return said('forward', valuesOf(writing.kind === 'write' ? [writing.draft] : writing.revisions));
    }
    default:
      return said(isAnswer ? 'stands' : kind);
  }
}
