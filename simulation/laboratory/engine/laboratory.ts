/** A recorded cluster that takes actions. */

import { microsecondsOf, SimulatedWorld } from '../../world.ts';
import type { LabEventOf } from '../happening.ts';
import type { ClusterState } from '../run.ts';
import type { LabAction, LabClientRequest, LabSetup } from '../setup.ts';
import { quorumWithin } from './faults.ts';
import { LabRunHistory } from './history.ts';
import { LabNetwork } from './lines.ts';
import { LabEventRecorder } from './recorder.ts';
import {
  type LabReplyCallback,
  namesOf,
  type PendingLabRequest,
  type StageContext,
  type StrategyStage,
} from './stage.ts';

export type StageClass = new (surroundings: StageContext) => StrategyStage;

export const clientTimeoutMs = 5_000;

export class Laboratory {
  readonly setup: LabSetup;
  readonly world: SimulatedWorld;
  readonly history: LabRunHistory;
  readonly stage: StrategyStage;
  readonly #recorder: LabEventRecorder;
  readonly #lines: LabNetwork;
  readonly #positions = new Map<string, number>();

  constructor(setup: LabSetup, seed: number, stage: StageClass) {
    this.setup = setup;
    this.world = new SimulatedWorld(seed);
    this.history = new LabRunHistory(setup);
    this.#recorder = new LabEventRecorder(this.world, this.history, namesOf(setup, 'node', 'phone'), (name) =>
      this.stage.look(name),
    );
    this.world.observe(this.#recorder);
    this.#lines = new LabNetwork(this.world, setup, this.#recorder);
    this.stage = new stage({ world: this.world, setup, lines: this.#lines, recorder: this.#recorder });
    this.#lines.adjust(this.history.present);
    const begin = this.#recorder.record({ kind: 'acted', action: { kind: 'begin' }, by: 'script' });
    this.#recorder.because(begin, () => this.stage.start());
  }

  /** Returns the id of the happening. */
  act(given: LabAction, by: LabEventOf<'acted'>['by']): number {
    const before = this.history.present;
    // The last N counts for the whole run, so an earlier action may name more replicas than there are.
    const action = inOneOrder(given.kind === 'quorum' ? { ...given, ...quorumWithin(before.quorum!.n, given) } : given);
    const id = this.#recorder.record({ kind: 'acted', action, by });
    this.#recorder.because(id, () => {
      if ('client' in action) return this.#request(action, id);
      if (action.kind === 'promote') return this.stage.promote?.(action.node);
      if (action.kind === 'switch') return this.stage.switchStrategy?.(action.node);
      if (action.kind === 'damage') return this.stage.damage?.(action.node, this.setup.document, action.value);
      if (action.kind === 'check' || action.kind === 'repair')
        return this.stage.check?.(action.node, action.kind === 'repair');
      this.#lines.adjust(this.history.present);
      for (const name of Object.keys(before.nodes))
        this.#adjust(name, before, action.kind === 'restart' && action.node === name);
    });
    return id;
  }

  /** Brings a machine into the condition that the faults demand. */
  #adjust(name: string, before: ClusterState, isRestarted: boolean): void {
    const machine = this.stage.machine(name);
    const skew = this.history.present.skews[name];
    if (skew !== before.skews[name]) {
      machine.clock.jump((skew?.ms ?? 0) - (before.skews[name]?.ms ?? 0));
      machine.clock.setRate((skew?.percent ?? 100) / 100);
    }
    const [was, is] = [before.nodes[name]!.status, this.history.faults.status(name)];
    if (isRestarted) {
      machine.crash();
      return machine.start();
    }
    if (is === was) return;
    if (is === 'down') machine.crash();
    else if (is === 'paused') machine.pause();
    else if (was === 'down') machine.start();
    else machine.resume();
  }

  #request(given: LabClientRequest, asked: number): void {
    const { client, document = this.setup.document } = given;
    const node = namesOf(this.setup, 'phone').includes(client) ? client : given.node;
    const { quorum } = this.history.present;
    const after = given.kind === 'read' && given.consistency === 'session' ? this.#positions.get(client) : undefined;
    const request: PendingLabRequest = {
      ...given,
      asked,
      node,
      document,
      ...(quorum && { quorum }),
      ...(after !== undefined && { after }),
    };
    const reply: LabReplyCallback = ({ copies = [], outcome, position = 0, values: read = [] }) => {
      if (!this.history.present.waiting.includes(asked)) return;
      this.#positions.set(client, Math.max(position, this.#positions.get(client) ?? 0));
      const values = given.kind === 'write' ? [given.value] : read;
      const answer = { request: given.kind, outcome, asked, node, document, values, copies };
      this.#recorder.record({ kind: 'answered', client, answer });
    };
    this.world.after(
      microsecondsOf(clientTimeoutMs),
      this.#recorder.timer(client, () => reply({ outcome: 'silence' })),
    );
    if (node === client) this.stage.serve(request, reply);
    else this.#lines.ask(client, request, (...served) => this.stage.serve(...served), reply);
  }
}

/** An action has the same fingerprint whether a page or a link has built it. */
function inOneOrder(action: LabAction): LabAction {
  return JSON.parse(JSON.stringify(action, Object.keys(action).sort())) as LabAction;
}
