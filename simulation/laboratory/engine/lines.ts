/** The lines between all places. Clients use them directly, and the network of a simulated cluster gets the same delays and cuts. */

import { calmLink, type InFlightMessage, SimulatedNetwork } from '../../network.ts';
import type { Callback, SimulatedWorld } from '../../world.ts';
import type { LabMessage } from '../happening.ts';
import type { ClusterState } from '../run.ts';
import type { LabParticipant, LabSetup } from '../setup.ts';
import type { LabEventRecorder } from './recorder.ts';
import type { LabReplyCallback, PendingLabRequest } from './stage.ts';

/** One way, in milliseconds. Near lines are slower than real ones, so that a message can be seen beside an election. */
const delays = { client: [4, 5], near: [10, 14], far: [85, 95] } as const;

export const clientRoundTripMs = delays.client[0] + delays.client[1];

export class LabNetwork {
  readonly #setup: LabSetup;
  readonly #recorder: LabEventRecorder;
  readonly #own: SimulatedNetwork<{ readonly said: LabMessage; readonly arrive: Callback }>;
  #ofNodes: Pick<SimulatedNetwork<unknown>, 'setCondition' | 'setCut'> | undefined;

  constructor(world: SimulatedWorld, setup: LabSetup, recorder: LabEventRecorder) {
    this.#setup = setup;
    this.#recorder = recorder;
    this.#own = new SimulatedNetwork({
      world: world.part('lines'),
      nodes: setup.places.map(({ name }) => name),
      deliver: (_from, _to, { arrive }) => arrive(),
    });
    this.#own.observe((flight) => recorder.sent({ ...flight, message: flight.message.said }));
  }

  /** Takes over the network between the nodes. */
  include<Message>(network: SimulatedNetwork<Message>, saidBy: (flight: InFlightMessage<Message>) => LabMessage): void {
    this.#ofNodes = network;
    network.observe((flight) => this.#recorder.sent({ ...flight, message: saidBy(flight) }));
  }

  send(from: string, to: string, said: LabMessage, arrive: Callback): void {
    this.#own.send(from, to, { said, arrive });
  }

  /** Takes a request to its node, and the result back. `from` is its client, or a node that forwards it. */
  ask(
    from: string,
    request: PendingLabRequest,
    serve: (request: PendingLabRequest, reply: LabReplyCallback) => void,
    reply: LabReplyCallback,
  ): void {
    const { asked, client, kind, node, ...detail } = request;
    const values = request.kind === 'write' ? [request.value] : [];
    const about = { topic: 'client', asked } as const;
    this.send(from, node, { kind: from === client ? kind : 'forward', ...about, values, detail }, () =>
      serve(request, (result) => {
        const answer = result.outcome === 'ok' ? `${kind}_ok` : result.outcome;
        const said: LabMessage = { kind: answer, ...about, values: result.values ?? [], detail: result };
        this.send(node, from, said, () => reply(result));
      }),
    );
  }

  adjust({ cuts, slowMs }: ClusterState): void {
    const { places } = this.#setup;
    for (const from of places)
      for (const to of places.filter((other) => other !== from)) {
        const [least, most] = delayBetween(from, to);
        const more = (slowMs[from.name] ?? 0) + (slowMs[to.name] ?? 0);
        const condition = { ...calmLink, delayMsMin: least + more, delayMsMax: most + more };
        const isCut = cuts.some((cut) => cut.from === from.name && cut.to === to.name);
        for (const network of [this.#own, from.kind === 'node' && to.kind === 'node' ? this.#ofNodes : undefined]) {
          network?.setCondition(from.name, to.name, condition);
          network?.setCut(from.name, to.name, isCut);
        }
      }
  }
}

function delayBetween(from: LabParticipant, to: LabParticipant): readonly [number, number] {
  if (from.region !== to.region) return delays.far;
  return from.kind === 'client' || to.kind === 'client' ? delays.client : delays.near;
}
