/**
 * Explains what did not happen. Causes lead back from an event, but a request that waits has no event. So this file follows the
 * request from place to place, and notes at each moment what it needs there, and which faults withhold that:
 *
 *     Minsu reads at n1      n1 needs an election, with 2 votes of 3      withheld by: kill n2, kill n3
 *
 * The needs of a node that holds a request are in needs.ts.
 */

import type { LabEvent, LabEventOf } from '../happening.ts';
import type { LabRun } from '../run.ts';
import type { LabClientRequest } from '../setup.ts';
import { LabRunHistory } from './history.ts';
import { needAt, type RequestWaitReason } from './needs.ts';

const onwardKinds = ['write', 'read', 'forward'];

/**
 * The waits of a request until a time, the latest one last. These are all waits with faults, and the wait that still lasts or
 * has ended in a failure.
 */
export function waitsOf({ events, setup }: LabRun, asked: number, until: number): RequestWaitReason[] {
  if (until < events[asked]!.at) return [];
  const history = new LabRunHistory(setup);
  for (const event of events.slice(0, asked + 1)) history.add(event);
  const journey = new Journey(history, asked);
  for (const event of events.slice(asked + 1)) {
    if (event.at > until) break;
    if (event.at > history.events.at(-1)!.at) journey.note();
    if (event.kind === 'answered' && event.answer.asked === asked) return journey.waits(event.answer.outcome);
    history.add(event);
    journey.take(event);
  }
  journey.note();
  return journey.waits('open');
}

class Journey {
  readonly #history: LabRunHistory;
  readonly #asked: number;
  readonly #request: LabClientRequest;
  /** The machines that owe an answer. The last one holds the request, unless a message does. */
  readonly #path: string[] = [];
  #message: LabEventOf<'sent'> | undefined;
  /** Nobody sends a request or its answer twice, so this wait never ends. */
  #loss: RequestWaitReason | undefined;
  #waits: RequestWaitReason[] = [];

  constructor(history: LabRunHistory, asked: number) {
    this.#history = history;
    this.#asked = asked;
    this.#request = (history.events[asked] as LabEventOf<'acted'>).action as LabClientRequest;
    const { client } = this.#request;
    if (client in history.present.nodes) this.#path.push(client);
  }

  take(event: LabEvent): void {
    if (this.#loss !== undefined) return;
    const message = this.#message;
    if (event.kind === 'sent' && event.message.asked === this.#asked) {
      const isAnswer = !isOnward(event);
      // A node may give up in the moment in which the request arrives.
      if (isAnswer && !event.message.kind.endsWith('_ok')) this.note();
      if (isAnswer) this.#path.pop();
      this.#message = event;
    } else if (event.kind === 'arrived' && event.sent === message?.id) {
      if (isOnward(message)) this.#path.push(message.to);
      this.#message = undefined;
    } else if (event.kind === 'lost' && event.sent === message?.id) {
      this.#loss = { need: 'lost', place: message.from, peer: message.to, faults: [event.cause!] };
    } else if (event.kind === 'acted') {
      const { action, id } = event;
      if ((action.kind === 'kill' || action.kind === 'restart') && this.#path.includes(action.node))
        this.#loss = { need: 'forgotten', place: action.node, faults: [id] };
    }
  }

  /** Adds the present wait. An equal wait of an earlier moment hands its faults over. */
  note(): void {
    const wait = this.#loss ?? this.#present();
    const same = this.#waits.find(
      (one) => one.need === wait.need && one.place === wait.place && one.peer === wait.peer,
    );
    const faults = [...new Set([...(same?.faults ?? []), ...wait.faults])].sort((left, right) => left - right);
    this.#waits = [...this.#waits.filter((one) => one !== same), { ...wait, faults }];
  }

  waits(outcome: LabEventOf<'answered'>['answer']['outcome'] | 'open'): RequestWaitReason[] {
    const isAnswered = outcome !== 'open' && outcome !== 'silence';
    const last = this.#waits.findLast(({ need }) => !isAnswered || need !== 'answer');
    const isFailure = outcome !== 'ok' && outcome !== 'conflict';
    return this.#waits.filter((wait) => wait.faults.length > 0 || (isFailure && wait === last));
  }

  #present(): RequestWaitReason {
    const { faults } = this.#history;
    if (this.#message !== undefined) {
      const { from, to } = this.#message;
      const delays = [from, to].flatMap((name) => faults.slowedBy(name) ?? []);
      return { need: isOnward(this.#message) ? 'request' : 'answer', place: from, peer: to, faults: delays };
    }
    const place = this.#path.at(-1)!;
    const stop = faults.stoppedBy(place);
    if (stop === undefined) return needAt(this.#history, place, this.#request);
    const wait: RequestWaitReason = {
      need: faults.status(place) === 'down' ? 'forgotten' : 'waking',
      place,
      faults: [stop],
    };
    if (wait.need === 'forgotten') this.#loss = wait;
    return wait;
  }
}

function isOnward({ message }: LabEventOf<'sent'>): boolean {
  return onwardKinds.includes(message.kind);
}
