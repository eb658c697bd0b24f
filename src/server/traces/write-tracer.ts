/**
 * Traces one write through the cluster, for `GET /_cluster/traces/{id}`. The node that gets the write first asks all
 * others to watch the document, and compares their clocks with its own. The write then takes its ordinary path, in
 * frames that carry no trace id.
 */

import type { RandomSource } from '../../core/runtime/ports.ts';
import { assembleWriteTrace } from '../../core/traces/assembly.ts';
import type {
  ClockOffset,
  NodeTraceRecord,
  TimedTraceStep,
  TracedDocument,
  WriteTrace,
  WriteTraceStep,
} from '../../core/traces/trace.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import { type DecodedValueOf, json } from '../../replication/peers/json-shapes.ts';
import { declarePeerRequest, type PeerRequester, trySendPeerRequest } from '../../replication/peers/typed-requests.ts';
import type { WriteTraceService } from '../../replication/services/monitoring.ts';
import { NodeWriteTraceRecorder, type NodeWriteTraceRecorderContext } from './trace-recorder.ts';

/** The shortest of several round trips counts. The write waits for them, so a far node gets only one. */
const roundTripsMax = 4;
const comparingUsMax = 50_000;

interface WriteTracerContext extends NodeWriteTraceRecorderContext {
  readonly self: string;
  readonly members: () => readonly { readonly name: string }[];
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  readonly random: RandomSource;
}

type TraceRequest = DecodedValueOf<typeof tracePeerRequest.request>;
type TraceResponse = DecodedValueOf<typeof tracePeerRequest.response>;

const subjectFields = { database: json.string, document: json.string };
const clockOffset = json.object({ ahead: json.number, uncertainty: json.number });
const nodeRecord = json.objectOf<NodeTraceRecord>({
  ...subjectFields,
  node: json.string,
  // A later release may record other kinds of steps.
  sightings: json.array(json.partOf<TimedTraceStep>({ at: json.number, write: json.string.optional() })),
  state: json.oneOf('listening', 'ended', 'cut'),
  clocks: json.array(json.tuple(json.string, clockOffset.nullable())).optional(),
});

/** With `begin` the node records, and tells its time. Without it the node gives its record. */
const tracePeerRequest = declarePeerRequest('trace', {
  request: json.object({ id: json.string, begin: json.object(subjectFields).optional() }),
  response: json.object({ now: json.number.optional(), record: nodeRecord.optional() }),
  timeoutMs: 1_000,
  isRepeatable: true,
});

export class ClusterWriteTracer implements WriteTraceService {
  readonly watchPersist: NodeWriteTraceRecorder['watchPersist'];
  readonly #context: WriteTracerContext;
  readonly #recorder: NodeWriteTraceRecorder;

  constructor(context: WriteTracerContext) {
    this.#context = context;
    this.#recorder = new NodeWriteTraceRecorder(context);
    this.watchPersist = this.#recorder.watchPersist;
    context.inbox.handleRequest(tracePeerRequest, (_, request) => this.#respond(request));
  }

  async begin(subject: TracedDocument): Promise<string> {
    const { random, self } = this.#context;
    const id = random.hex(8);
    const recording = this.#recorder.begin(id, subject);
    const others = this.#others().map(
      async (peer) => [peer, await this.#beginAtPeer(peer, { id, begin: subject })] as const,
    );
    recording.clocks = [[self, { ahead: 0, uncertainty: 0 }], ...(await Promise.all(others))];
    return id;
  }

  addStep(id: string, step: WriteTraceStep): void {
    this.#recorder.find(id)?.addStep(this.#recorder.now(), step);
  }

  async read(id: string): Promise<WriteTrace | undefined> {
    const responses = await Promise.all(this.#others().map((peer) => this.#request(peer, { id })));
    return assembleWriteTrace([this.#respond({ id }), ...responses].flatMap(({ record }) => record ?? []));
  }

  close(): void {
    this.#recorder.close();
  }

  #others(): readonly string[] {
    const { members, self } = this.#context;
    return [...new Set(members().map(({ name }) => name))].filter((name) => name !== self);
  }

  /** The peer has read its clock somewhere within the round trip, so the middle is wrong by at most half of it. */
  async #beginAtPeer(peer: string, request: TraceRequest): Promise<ClockOffset | null> {
    const deadline = this.#recorder.now() + comparingUsMax;
    let best: ClockOffset | null = null;
    for (let round = 0; round < roundTripsMax; round += 1) {
      const sentAt = this.#recorder.now();
      const { now } = await this.#request(peer, request);
      if (now === undefined) break;
      const uncertainty = Math.ceil((this.#recorder.now() - sentAt) / 2);
      if (best === null || uncertainty < best.uncertainty) best = { ahead: now - sentAt - uncertainty, uncertainty };
      if (this.#recorder.now() > deadline) break;
    }
    return best;
  }

  #respond({ begin, id }: TraceRequest): TraceResponse {
    const recording = this.#recorder.find(id);
    if (begin === undefined) return { record: recording?.record(this.#context.self) };
    if (recording === undefined) this.#recorder.begin(id, begin);
    return { now: this.#recorder.now() };
  }

  /** Empty: the peer is silent. */
  async #request(peer: string, request: TraceRequest): Promise<TraceResponse> {
    return (await trySendPeerRequest(this.#context.transport, peer, tracePeerRequest, request)) ?? {};
  }
}
