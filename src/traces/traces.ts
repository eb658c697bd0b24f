/**
 * Traces of writes. The node that gets the request first asks all others to watch the document, and compares their clocks with
 * its own. The write then takes its ordinary way, in frames that carry no mark.
 */

import type { Inbox } from '../peers/inbox.ts';
import { messages } from '../peers/messages.ts';
import { asRefusal } from '../peers/peer-acceptor.ts';
import { askPeer, jsonBytes, objectIn } from '../peers/peer-json.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { Random } from '../runtime/ports.ts';
import type { Traces } from '../services/watching.ts';
import { traceOf } from './core/assembly.ts';
import type { ClockOffset, NodeRecord, Step, Subject, Trace } from './core/trace.ts';
import { Recorder, type RecorderContext } from './recorder.ts';

const answerMsMax = 1_000;
/** The shortest of several round trips counts. The write waits for them, so a far node gets only one. */
const roundTripsMax = 4;
const comparingUsMax = 50_000;

interface TracesContext extends RecorderContext {
  readonly self: string;
  readonly members: () => readonly { readonly name: string }[];
  readonly inbox: Inbox;
  readonly transport: Pick<PeerTransport, 'request'>;
  readonly random: Random;
}

/** With `begin` the node records, and tells its time. Without it the node gives its record. */
interface Question {
  readonly id: string;
  readonly begin?: Subject;
}

interface Answer {
  readonly now?: number;
  readonly record?: NodeRecord | undefined;
}

export class NodeTraces implements Traces {
  readonly watchPersist: Recorder['watchPersist'];
  readonly #context: TracesContext;
  readonly #recorder: Recorder;

  constructor(context: TracesContext) {
    this.#context = context;
    this.#recorder = new Recorder(context);
    this.watchPersist = this.#recorder.watchPersist;
    context.inbox.answer(messages.trace, (_, bytes) => {
      try {
        return jsonBytes(this.#answer(objectIn(bytes) as unknown as Question));
      } catch (error) {
        throw asRefusal(error);
      }
    });
  }

  async begin(subject: Subject): Promise<string> {
    const { random, self } = this.#context;
    const id = random.hex(8);
    const recording = this.#recorder.begin(id, subject);
    const others = this.#others().map(
      async (peer) => [peer, await this.#invite(peer, { id, begin: subject })] as const,
    );
    recording.clocks = [[self, { ahead: 0, uncertainty: 0 }], ...(await Promise.all(others))];
    return id;
  }

  note(id: string, step: Step): void {
    this.#recorder.find(id)?.note(this.#recorder.now(), step);
  }

  async read(id: string): Promise<Trace | undefined> {
    const answers = await Promise.all(this.#others().map((peer) => this.#ask(peer, { id })));
    return traceOf([this.#answer({ id }), ...answers].flatMap(({ record }) => record ?? []));
  }

  close(): void {
    this.#recorder.close();
  }

  #others(): readonly string[] {
    const { members, self } = this.#context;
    return [...new Set(members().map(({ name }) => name))].filter((name) => name !== self);
  }

  /** The peer has read its clock somewhere within the round trip, so the middle is wrong by at most half of it. */
  async #invite(peer: string, question: Question): Promise<ClockOffset | null> {
    const deadline = this.#recorder.now() + comparingUsMax;
    let best: ClockOffset | null = null;
    for (let round = 0; round < roundTripsMax; round += 1) {
      const askedAt = this.#recorder.now();
      const { now } = await this.#ask(peer, question);
      if (now === undefined) break;
      const uncertainty = Math.ceil((this.#recorder.now() - askedAt) / 2);
      if (best === null || uncertainty < best.uncertainty)
        best = { ahead: now - askedAt - uncertainty, uncertainty };
      if (this.#recorder.now() > deadline) break;
    }
    return best;
  }

  #answer({ begin, id }: Question): Answer {
    const recording = this.#recorder.find(id);
    if (begin === undefined) return { record: recording?.record(this.#context.self) };
    if (recording === undefined) this.#recorder.begin(id, begin);
    return { now: this.#recorder.now() };
  }

  /** Empty: the peer is silent. */
  async #ask(peer: string, question: Question): Promise<Answer> {
    return (
      (await askPeer<Answer>(this.#context.transport, peer, messages.trace, question, answerMsMax)) ?? {}
    );
  }
}
