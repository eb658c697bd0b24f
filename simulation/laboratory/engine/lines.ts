/** The lines between all places. Clients use them directly, and the network of a simulated cluster gets the same delays and cuts. */

import { calmLink, type Flight, Network } from '../../network.ts';
import type { Callback, World } from '../../world.ts';
import type { Said } from '../happening.ts';
import type { ClusterState } from '../run.ts';
import type { Place, Setup } from '../setup.ts';
import type { Recorder } from './recorder.ts';
import type { Asked, Reply } from './stage.ts';

/** One way, in milliseconds. Near lines are slower than real ones, so that a message can be seen beside an election. */
const delays = { client: [4, 5], near: [10, 14], far: [85, 95] } as const;

export const clientRoundTripMs = delays.client[0] + delays.client[1];

export class Lines {
  readonly #setup: Setup;
  readonly #recorder: Recorder;
  readonly #own: Network<{ readonly said: Said; readonly arrive: Callback }>;
  #ofNodes: Pick<Network<unknown>, 'setCondition' | 'setCut'> | undefined;

  constructor(world: World, setup: Setup, recorder: Recorder) {
    this.#setup = setup;
    this.#recorder = recorder;
    this.#own = new Network({
      world: world.part('lines'),
      nodes: setup.places.map(({ name }) => name),
      deliver: (_from, _to, { arrive }) => arrive(),
    });
    this.#own.observe((flight) => recorder.sent({ ...flight, message: flight.message.said }));
  }

  /** Takes over the network between the nodes. */
  include<Message>(network: Network<Message>, saidBy: (flight: Flight<Message>) => Said): void {
    this.#ofNodes = network;
    network.observe((flight) => this.#recorder.sent({ ...flight, message: saidBy(flight) }));
  }

  send(from: string, to: string, said: Said, arrive: Callback): void {
    this.#own.send(from, to, { said, arrive });
  }

  /** Takes a request to its node, and the result back. `from` is its client, or a node that forwards it. */
  ask(from: string, request: Asked, serve: (request: Asked, reply: Reply) => void, reply: Reply): void {
    const { asked, client, kind, node, ...detail } = request;
    const values = request.kind === 'write' ? [request.value] : [];
    const about = { topic: 'client', asked } as const;
    this.send(from, node, { kind: from === client ? kind : 'forward', ...about, values, detail }, () =>
      serve(request, (result) => {
        const answer = result.outcome === 'ok' ? `${kind}_ok` : result.outcome;
        const said: Said = { kind: answer, ...about, values: result.values ?? [], detail: result };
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

function delayBetween(from: Place, to: Place): readonly [number, number] {
  if (from.region !== to.region) return delays.far;
  return from.kind === 'client' || to.kind === 'client' ? delays.client : delays.near;
}
