/**
 * The part of a node that serves a multi-leader database of its region. The region's log carries the content:
 *
 *     client, phone ──► any node ──► leader: writes in turns ──► log ──► every node of the region
 *     other regions ──► any node: changes, revisions                     the leader pulls from the other regions
 *
 * The log is that of ../replica.ts, with one document for the whole content. Its value is the number of the last command.
 */

import { type HlcStamp, nextHlcTime } from '../../src/core/document/hlc-stamp.ts';
import { FieldWriteIdAllocator } from '../../src/core/document/merge/edit-field-versions.ts';
import type { NodeId } from '../../src/core/replication/replication-core.ts';
import { nodeNameOfNodeId } from '../../src/replication/log/group/node-id.ts';
import type { AckPolicyWithTimeout } from '../../src/replication/log/group/raft/ack-policy.ts';
import { absent } from '../history.ts';
import type { NodeProcess, SimulatedNode } from '../simulated-node.ts';
import {
  conflictsIn,
  knownSides,
  type ResolverOptions,
  resolvingRevisions,
  withFieldVersions,
} from './conflict-resolution.ts';
import {
  applyCommand,
  editedRevision,
  join,
  nameOfLink,
  type RegionLogCommand,
  type SimulatedReplicaContent,
} from './content.ts';
import type { RegionCommandLedger } from './ledger.ts';
import {
  answerFrom,
  type RegionRequest,
  type RegionResponse,
  type RegionWriteRequest,
  type SendRegionRequest,
} from './requests.ts';
import type { RegionsTruth } from './truth.ts';

export interface RegionNodeOptions extends ResolverOptions {
  readonly node: SimulatedNode;
  /** The region whose log it has. */
  readonly region: string;
  readonly ledger: RegionCommandLedger;
  readonly truth: RegionsTruth;
  readonly note: (what: string, detail: unknown) => void;
  /** Called while the node leads its region, again and again. Returns the end of the pulling that it began. */
  readonly pull: (process: NodeProcess, target: SendRegionRequest) => () => void;
}

type Decision = { readonly command: RegionLogCommand; readonly answer: RegionResponse };

interface Waiting {
  readonly decide: (content: SimulatedReplicaContent) => Decision;
  readonly answer: (answer: RegionResponse) => void;
}

/** The database as the raft nodes of the simulation know it. */
const wholeContent = 'content';
const majority: AckPolicyWithTimeout = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'fail',
  timeoutTicks: 60,
};
const nothing: RegionLogCommand = { revisions: [], checkpoints: [] };

export class RegionNode {
  readonly #options: RegionNodeOptions;
  #life: Life | undefined;

  constructor(options: RegionNodeOptions) {
    this.#options = options;
  }

  get name(): string {
    return this.#options.node.name;
  }

  /** The number of the last command that it has applied. */
  get applied(): number {
    return this.#options.node.applied()?.documents.get(wholeContent) ?? absent;
  }

  get content(): SimulatedReplicaContent {
    return this.#options.ledger.contentAt(this.applied);
  }

  /** Answers with the life of the process. A node that is down gives no answer. */
  ask(request: RegionRequest, answer: (answer: RegionResponse, life: number) => void): void {
    const process = this.#options.node.process();
    process?.run(() => this.#present(process).ask(request, (told) => answer(told, process.life)));
  }

  /** Called regularly: begins and ends the work of a leader. */
  tend(): void {
    const process = this.#options.node.process();
    process?.run(() => this.#present(process).tend());
  }

  #present(process: NodeProcess): Life {
    if (this.#life?.process.life !== process.life) this.#life = new Life(this, this.#options, process);
    return this.#life;
  }
}

/** The work of one process. */
class Life {
  readonly process: NodeProcess;
  readonly #region: RegionNode;
  readonly #options: RegionNodeOptions;
  readonly #runs: FieldWriteIdAllocator;
  #waiting: Waiting[] = [];
  #isWriting = false;
  /** The last command that this leader wrote in its term. It may not be applied here yet. */
  #written: { readonly term: number; readonly number: number } | undefined;
  #stopPulling: (() => void) | undefined;

  constructor(region: RegionNode, options: RegionNodeOptions, process: NodeProcess) {
    this.process = process;
    this.#region = region;
    this.#runs = new FieldWriteIdAllocator(`${region.name} ${process.life}`);
    this.#options = options;
  }

  tend(): void {
    const { node, pull } = this.#options;
    if (!node.isLeader()) {
      this.#stopPulling?.();
      this.#stopPulling = undefined;
      return;
    }
    this.#stopPulling ??= pull(this.process, (request, answer) => this.ask(request, answer));
    for (const id of conflictsIn(this.#region.content)) this.#resolveConflict(id);
  }

  ask(request: RegionRequest, answer: (answer: RegionResponse) => void): void {
    switch (request.kind) {
      case 'commit':
        return this.#commit(answer);
      case 'edit':
      case 'write':
      case 'save_checkpoint':
        return this.#write({ decide: (content) => this.#decide(content, request), answer });
      default:
        answer(answerFrom(this.#region.content, request));
    }
  }

  #commit(answer: (answer: RegionResponse) => void): void {
    const request = { document: wholeContent, level: 'linearizable', after: 0, staleMsMax: 0 } as const;
    this.#options.node.read(request, ({ kind }) => answer(kind === 'answered' ? { kind: 'done' } : this.#refusal()));
  }

  #refusal(): RegionResponse {
    const leader = this.#options.node.knownLeader();
    return { kind: 'refused', leader: leader && nodeNameOfNodeId(leader) };
  }

  #resolveConflict(id: string): void {
    const { region, rule, truth } = this.#options;
    const decide = (content: SimulatedReplicaContent): Decision => {
      const revisions = resolvingRevisions(content, id, this.#options);
      if (revisions.length > 0) truth.seeResolution(region, knownSides(content, id, rule), revisions);
      return { command: { ...nothing, revisions }, answer: { kind: 'done' } };
    };
    // The next look begins another try.
    this.#write({ decide, answer: () => undefined });
  }

  #write(waiting: Waiting): void {
    if (!this.#options.node.isLeader()) return waiting.answer(this.#refusal());
    this.#waiting.push(waiting);
    this.#writeNextBatch();
  }

  #decide(content: SimulatedReplicaContent, request: RegionWriteRequest): Decision {
    switch (request.kind) {
      case 'edit': {
        const { fields } = this.#options;
        const edited = editedRevision(content, request.edit, this.#newStamp(content, ''), fields);
        if (edited === undefined) return { command: nothing, answer: { kind: 'conflict' } };
        const made = fields ? withFieldVersions(content, edited, fields, this.#runs) : edited;
        const answer = { kind: 'written', revision: made.revision, durableOn: [] } as const;
        return { command: { ...nothing, revisions: [made] }, answer };
      }
      case 'write': {
        const news = request.revisions.filter((one) => join(content, one) !== content);
        const revisions = news.map((one) => ({ ...one, stamp: one.stamp ?? this.#newStamp(content, '>') }));
        return { command: { ...nothing, revisions }, answer: { kind: 'done' } };
      }
      case 'save_checkpoint': {
        const { saved } = request;
        const version = content.checkpoints.get(nameOfLink(saved.link))?.version ?? 0;
        if (saved.link.to === this.#options.region) this.#options.truth.seeCheckpoint(saved, content);
        return version + 1 === saved.version
          ? { command: { ...nothing, checkpoints: [saved] }, answer: { kind: 'done' } }
          : { command: nothing, answer: { kind: 'changed' } };
      }
    }
  }

  #newStamp({ seen }: SimulatedReplicaContent, prefix: '' | '>'): HlcStamp {
    return { ...nextHlcTime(seen, this.process.clock.now()), node: prefix + this.#region.name };
  }

  /** Writes everything that waits as one command. What arrives meanwhile forms the next one. */
  #writeNextBatch(): void {
    const { ledger, node, note } = this.#options;
    if (this.#isWriting || this.#waiting.length === 0) return;
    const before = this.#written?.term === node.term() ? this.#written.number : this.#region.applied;
    const batch = this.#waiting;
    this.#waiting = [];
    let content = ledger.contentAt(before);
    const commands: RegionLogCommand[] = [];
    const answers = batch.map(({ decide }) => {
      const { answer, command } = decide(content);
      if (!isEmpty(command)) {
        content = applyCommand(content, command);
        commands.push(command);
      }
      return answer;
    });
    const tell = (change: (answer: RegionResponse) => RegionResponse) => {
      for (const [index, { answer }] of batch.entries()) answer(change(answers[index]!));
    };
    if (commands.length === 0) return tell((answer) => answer);
    const command = {
      revisions: commands.flatMap(({ revisions }) => revisions),
      checkpoints: commands.flatMap(({ checkpoints }) => checkpoints),
    };
    const [number, term] = [ledger.add(before, command), node.term()];
    this.#isWriting = true;
    note('logs', { before, number, command });
    node.write({ document: wholeContent, expected: before, value: number, ack: majority }, (outcome) => {
      this.#isWriting = false;
      note('logged', { number, outcome: outcome.kind });
      this.#written = outcome.kind === 'acknowledged' ? { term, number } : undefined;
      if (outcome.kind === 'acknowledged') {
        const durableOn = [...new Set(outcome.durableOn.map((id) => nodeNameOfNodeId(id as NodeId)))];
        tell((answer) => (answer.kind === 'written' ? { ...answer, durableOn } : answer));
      } else {
        const isOpen = outcome.kind === 'unknown';
        tell(() => (isOpen ? { kind: 'unknown' } : this.#refusal()));
      }
      this.#writeNextBatch();
    });
  }
}

function isEmpty({ checkpoints, revisions }: RegionLogCommand): boolean {
  return checkpoints.length === 0 && revisions.length === 0;
}
