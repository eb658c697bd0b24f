/** The lines on which clients, phones and nodes ask nodes, also those of other regions. */

import { calmLink, type LinkCondition, SimulatedNetwork } from '../network.ts';
import type { SimulatedWorld } from '../world.ts';
import type { RegionRequest, RegionResponse, SendRegionRequest } from './requests.ts';

type Envelope =
  | { readonly kind: 'question'; readonly call: number; readonly request: RegionRequest }
  | { readonly kind: 'answer'; readonly call: number; readonly answer: RegionResponse; readonly life: number };

type Answered = (answer: RegionResponse, life: number) => void;

export interface RegionsNetworkOptions {
  readonly world: SimulatedWorld;
  /** The region of each place: of nodes, of clients and of phones. */
  readonly places: ReadonlyMap<string, string>;
  /** Gives a question to a node. */
  readonly serve: (node: string, request: RegionRequest, answer: Answered) => void;
}

/** Most times that a question goes on to another node, because the one before does not lead. */
const hopsMax = 3;
const farMsMin = 10;
const farMsMax = 60;

export class RegionsNetwork {
  readonly #options: RegionsNetworkOptions;
  readonly #network: SimulatedNetwork<Envelope>;
  readonly #open = new Map<number, Answered>();
  #calls = 0;

  constructor(options: RegionsNetworkOptions) {
    this.#options = options;
    this.#network = new SimulatedNetwork({
      world: options.world,
      nodes: [...options.places.keys()],
      deliver: (from, to, envelope) => this.#deliver(from, to, envelope),
    });
    this.setCondition(calmLink);
  }

  /**
   * A connection to a node, which ends with the node's process. The leader gets what the node cannot do. There may never be an
   * answer.
   */
  connect(from: string, to: string): SendRegionRequest {
    let connected: number | undefined;
    return (request, answer) =>
      this.#ask({ from, to, hops: 0 }, request, (told, life) => {
        connected ??= life;
        answer(life === connected ? told : { kind: 'unknown' });
      });
  }

  /** Cuts or mends all lines between these regions. */
  setCut(some: string, other: string, isCut: boolean): void {
    this.#eachFarPair((from, to, regions) => {
      if (regions.includes(some) && regions.includes(other)) this.#network.setCut(from, to, isCut);
    });
  }

  /** Changes the lines between regions, which are also slow. Their connections bring no message twice. */
  setCondition(condition: LinkCondition): void {
    this.#eachFarPair((from, to) =>
      this.#network.setCondition(from, to, {
        ...condition,
        delayMsMin: condition.delayMsMin + farMsMin,
        delayMsMax: condition.delayMsMax + farMsMax,
        duplication: 0,
      }),
    );
  }

  #ask(
    { from, hops, to }: { readonly from: string; readonly to: string; readonly hops: number },
    request: RegionRequest,
    answer: Answered,
  ): void {
    this.#calls += 1;
    this.#open.set(this.#calls, (told, life) => {
      const leader = told.kind === 'refused' ? told.leader : undefined;
      if (leader === undefined || leader === to || hops === hopsMax) return answer(told, life);
      this.#ask({ from, to: leader, hops: hops + 1 }, request, (passedOn) => answer(passedOn, life));
    });
    this.#network.send(from, to, { kind: 'question', call: this.#calls, request });
  }

  #deliver(from: string, to: string, envelope: Envelope): void {
    const { call } = envelope;
    if (envelope.kind === 'question') {
      return this.#options.serve(to, envelope.request, (answer, life) =>
        this.#network.send(to, from, { kind: 'answer', call, answer, life }),
      );
    }
    const answered = this.#open.get(call);
    this.#open.delete(call);
    answered?.(envelope.answer, envelope.life);
  }

  #eachFarPair(visit: (from: string, to: string, regions: readonly string[]) => void): void {
    const { places } = this.#options;
    for (const [from, here] of places)
      for (const [to, there] of places) if (here !== there) visit(from, to, [here, there]);
  }
}
