/**
 * Traces of writes. The node that gets the request first asks all others to watch the document, and compares their clocks with
 * its own. The write then takes its ordinary way, in frames that carry no mark.
 */

import type { Inbox } from '../peers/inbox.ts';
import { json, type ValueOf } from '../peers/json-shapes.ts';
import { declareRequest, type PeerRequester, tryRequestPeer } from '../peers/typed-requests.ts';
import type { Random } from '../runtime/ports.ts';
import type { Traces } from '../services/watching.ts';
import { traceOf } from './core/assembly.ts';
import type { ClockOffset, NodeRecord, Sighting, Step, Subject, Trace } from './core/trace.ts';
import { Recorder, type RecorderContext } from './recorder.ts';

/** The shortest of several round trips counts. The write waits for them, so a far node gets only one. */
const roundTripsMax = 4;
const comparingUsMax = 50_000;

interface TracesContext extends RecorderContext {
  readonly self: string;
  readonly members: () => readonly { readonly name: string }[];
  readonly inbox: Inbox;
  readonly transport: PeerRequester;
  readonly random: Random;
}

type Question = ValueOf<typeof traceMessage.request>;
type Answer = ValueOf<typeof traceMessage.response>;

const subjectFields = { database: json.string, document: json.string };
const clockOffset = json.object({ ahead: json.number, uncertainty: json.number });
const nodeRecord = json.objectOf<NodeRecord>({
  ...subjectFields,
  node: json.string,
  // A later release may record other kinds of steps.
  sightings: json.array(json.partOf<Sighting>({ at: json.number, write: json.string.optional() })),
  state: json.oneOf('listening', 'ended', 'cut'),
  clocks: json.array(json.tuple(json.string, clockOffset.nullable())).optional(),
});

/** With `begin` the node records, and tells its time. Without it the node gives its record. */
const traceMessage = declareRequest('trace', {
  request: json.object({ id: json.string, begin: json.object(subjectFields).optional() }),
  response: json.object({ now: json.number.optional(), record: nodeRecord.optional() }),
  timeoutMs: 1_000,
  isRepeatable: true,
});

export class NodeTraces implements Traces {
  readonly watchPersist: Recorder['watchPersist'];
  readonly #context: TracesContext;
  readonly #recorder: Recorder;

  constructor(context: TracesContext) {
    this.#context = context;
    this.#recorder = new Recorder(context);
    this.watchPersist = this.#recorder.watchPersist;
    context.inbox.answer(traceMessage, (_, question) => this.#answer(question));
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
      if (best === null || uncertainty < best.uncertainty) best = { ahead: now - askedAt - uncertainty, uncertainty };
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
    return (await tryRequestPeer(this.#context.transport, peer, traceMessage, question)) ?? {};
  }
}
