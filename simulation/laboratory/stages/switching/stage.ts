/** A multi-leader database that gets a single leader. The log and the switch are production code; see ../../../switching/node.ts. */

import type { SimulatedCluster } from '../../../cluster.ts';
import type { SimulatedNode } from '../../../simulated-node.ts';
import { SwitchingLedger, type SwitchingWriteRequest } from '../../../switching/ledger.ts';
import { type SwitchingRunContext as Around, type SwitchingMessage, SwitchingNode } from '../../../switching/node.ts';
import type { FetchedFeedRows } from '../../../switching/participant.ts';
import type { SwitchingReplica, SwitchingRevision } from '../../../switching/replica.ts';
import type { SwitchingWriteResult } from '../../../switching/writes.ts';
import { microsecondsOf } from '../../../world.ts';
import {
  type LabReplyCallback,
  namesOf,
  type PendingLabRequest,
  type StageContext,
  type StrategyStage,
} from '../../engine/stage.ts';
import type { LabMessage, ShownDocument } from '../../happening.ts';
import { calmGroup } from '../calm-group.ts';
import { SingleLeaderView } from '../single-leader/view.ts';
import { switchingWords } from './words.ts';

const tendTime = microsecondsOf(100);
const diskMs = 3;
/** Follows the name of a document in a node's copy. */
export const copySuffix = '′';

export class SwitchingStage implements StrategyStage {
  readonly messages = switchingWords;
  readonly drainMs = 4_000;
  readonly #surroundings: StageContext;
  readonly #cluster: SimulatedCluster;
  readonly #nodes = new Map<string, SwitchingNode>();
  readonly #view: SingleLeaderView;
  #writes = 0;

  constructor(surroundings: StageContext) {
    const { lines, setup, world } = surroundings;
    const names = namesOf(setup, 'node');
    const ledger = new SwitchingLedger(names, { strategy: setup.strategy });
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

  look(name: string): ReturnType<StrategyStage['look']> {
    const state = this.#view.stateOf(this.machine(name));
    const { copy, own } = this.#nodes.get(name)!;
    return (
      state && {
        ...state,
        documents: [...documentsOf(own, ''), ...(copy ? documentsOf(copy, copySuffix) : [])],
      }
    );
  }

  switchStrategy(name: string): void {
    const strategy = this.#surroundings.setup.settings.switchesTo!;
    this.#nodes.get(name)!.run(({ leader }) => leader.prepare({ strategy }));
  }

  serve(request: PendingLabRequest, reply: LabReplyCallback): void {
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

function documentsOf(replica: SwitchingReplica, suffix: string): ShownDocument[] {
  const ids = new Set(replica.feed.map(({ document }) => document));
  return [...ids].sort().map((id) => ({ id: id + suffix, values: valuesOf(replica.leaves(id)) }));
}

function valuesOf(revisions: readonly Pick<SwitchingRevision, 'value'>[]): string[] {
  return revisions.map(({ value }) => value);
}

function saidBy({ content: detail, isAnswer, kind }: SwitchingMessage): LabMessage {
  const said = (name: string, values: readonly string[] = []): LabMessage => ({
    kind: name,
    topic: kind === 'forward' ? 'client' : 'replication',
    values,
    detail,
  });
  switch (kind) {
    case 'push':
      return isAnswer ? said('stored') : said('revisions', valuesOf(detail as readonly SwitchingRevision[]));
    case 'fetch':
      return isAnswer ? said('copied', valuesOf((detail as FetchedFeedRows).revisions)) : said('copy');
    case 'forward': {
      const { kind: outcome } = detail as SwitchingWriteResult;
      if (isAnswer) return said(outcome === 'acknowledged' ? 'write_ok' : outcome);
      const writing = detail as SwitchingWriteRequest;
      return said('forward', valuesOf(writing.kind === 'write' ? [writing.draft] : writing.revisions));
    }
    default:
      return said(isAnswer ? 'stands' : kind);
  }
}
