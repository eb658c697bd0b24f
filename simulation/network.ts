/**
 * A network that delays, loses, duplicates and reorders messages, and whose links can be cut in one direction or both.
 *
 * Every pair of nodes has a link in each direction, with its own condition. The fate of a message is drawn when it is sent. A
 * message is lost if its link is cut when it is sent, or when it would arrive. Messages keep their order on a link, as in a
 * connection, unless the link's condition says otherwise.
 */

import type { SeededRandom } from './random.ts';
import { microsecondsOf, type SimulatedWorld } from './world.ts';

export interface LinkCondition {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  /** Probabilities, each for one message. */
  readonly loss: number;
  readonly duplication: number;
  /** Probability that a message may overtake others and be overtaken. It is late by up to `lateMsMax` more. */
  readonly reordering: number;
  readonly lateMsMax: number;
}

export const calmLink: LinkCondition = {
  delayMsMin: 0.2,
  delayMsMax: 1.5,
  loss: 0,
  duplication: 0,
  reordering: 0,
  lateMsMax: 0,
};

/** A condition with random delays, losses, duplicates and reordering. */
export function badLink(random: SeededRandom): LinkCondition {
  return {
    delayMsMin: 0.2,
    delayMsMax: random.between(2, 60),
    loss: random.next() * 0.3,
    duplication: random.next() * 0.2,
    reordering: random.next() * 0.5,
    lateMsMax: random.between(5, 400),
  };
}

interface Link {
  condition: LinkCondition;
  isCut: boolean;
  /** Arrival time of the last message that keeps the order. Later ones may not arrive before it. */
  lastArrival: number;
}

export interface SimulatedNetworkOptions<Message> {
  readonly world: SimulatedWorld;
  readonly nodes: readonly string[];
  readonly deliver: (from: string, to: string, message: Message) => void;
}

export interface InFlightMessage<Message> {
  readonly from: string;
  readonly to: string;
  readonly message: Message;
  readonly arrivesAt: number;
}

/** Called at the end of a flight. It has to call `deliver`, which is undefined if the message was lost. */
export type MessageArrivalHook = (deliver: (() => void) | undefined) => void;

export class SimulatedNetwork<Message> {
  readonly #options: SimulatedNetworkOptions<Message>;
  readonly #random: SeededRandom;
  readonly #links = new Map<string, Link>();
  #see: ((flight: InFlightMessage<Message>) => MessageArrivalHook) | undefined;

  constructor(options: SimulatedNetworkOptions<Message>) {
    this.#options = options;
    this.#random = options.world.random.fork('network');
    this.#eachLink((link, key) => this.#links.set(key, link));
  }

  /** Tells each message when it is sent. */
  observe(see: (flight: InFlightMessage<Message>) => MessageArrivalHook): void {
    this.#see = see;
  }

  send(from: string, to: string, message: Message): void {
    const link = this.#link(from, to);
    const { condition } = link;
    const isLost = this.#random.chance(condition.loss);
    const copies = this.#random.chance(condition.duplication) ? 2 : 1;
    for (let copy = 0; copy < copies; copy += 1) {
      const arrival = this.#arrivalOf(link, copy > 0);
      const land = this.#see?.({ from, to, message, arrivesAt: arrival });
      const isDropped = link.isCut || isLost;
      if (isDropped && land === undefined) continue;
      this.#options.world.after(arrival - this.#options.world.now(), () => {
        if (isDropped || link.isCut) land?.(undefined);
        else if (land === undefined) this.#options.deliver(from, to, message);
        else land(() => this.#options.deliver(from, to, message));
      });
    }
  }

  /** Cuts or mends the link from one node to another. The opposite direction is another link. */
  setCut(from: string, to: string, isCut: boolean): void {
    this.#link(from, to).isCut = isCut;
  }

  /** Whether each node receives the other's messages. */
  areConnected(a: string, b: string): boolean {
    return !this.#link(a, b).isCut && !this.#link(b, a).isCut;
  }

  /** Cuts all links between different groups, and mends those inside of each group. */
  partition(groups: readonly (readonly string[])[]): void {
    const groupOf = new Map(groups.flatMap((group, index) => group.map((node) => [node, index] as const)));
    this.#eachPair((from, to) => this.setCut(from, to, groupOf.get(from) !== groupOf.get(to)));
  }

  setCondition(from: string, to: string, condition: LinkCondition): void {
    this.#link(from, to).condition = condition;
  }

  setEveryCondition(condition: LinkCondition): void {
    this.#eachPair((from, to) => this.setCondition(from, to, condition));
  }

  #arrivalOf(link: Link, isCopy: boolean): number {
    const { delayMsMin, delayMsMax, reordering, lateMsMax } = link.condition;
    const delay = delayMsMin + this.#random.next() * (delayMsMax - delayMsMin);
    const late = this.#random.chance(reordering) ? this.#random.next() * lateMsMax : 0;
    const arrival = this.#options.world.now() + microsecondsOf(delay + late);
    if (late > 0 || isCopy) return arrival;
    link.lastArrival = Math.max(arrival, link.lastArrival);
    return link.lastArrival;
  }

  #link(from: string, to: string): Link {
    const link = this.#links.get(keyOf(from, to));
    if (link === undefined) throw new Error(`no link from ${from} to ${to}`);
    return link;
  }

  #eachLink(visit: (link: Link, key: string) => void): void {
    this.#eachPair((from, to) => {
      visit({ condition: calmLink, isCut: false, lastArrival: 0 }, keyOf(from, to));
    });
  }

  #eachPair(visit: (from: string, to: string) => void): void {
    const { nodes } = this.#options;
    for (const from of nodes) for (const to of nodes) if (from !== to) visit(from, to);
  }
}

function keyOf(from: string, to: string): string {
  return `${from}>${to}`;
}
