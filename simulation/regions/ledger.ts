/**
 * The commands in the logs of all regions, by number, and the contents that they lead to. An entry of a log names its command by
 * this number, and the command before it, so a node that has applied a command has its content:
 *
 *     log of seoul    0 → 12    12 → 15    15 → 16        content 16 = commands 12, 15 and 16 in this order
 *
 * Commands and contents never change, so all nodes share them, as they share the bytes of entries.
 */

import { absent } from '../history.ts';
import { applyCommand, emptyContent, type RegionLogCommand, type SimulatedReplicaContent } from './content.ts';

export class RegionCommandLedger {
  readonly #contents = new Map<number, SimulatedReplicaContent>([[absent, emptyContent]]);
  #last = absent;

  /** Numbers a command that comes after the one with the number `before`. */
  add(before: number, command: RegionLogCommand): number {
    this.#last += 1;
    this.#contents.set(this.#last, applyCommand(this.contentAt(before), command));
    return this.#last;
  }

  contentAt(number: number): SimulatedReplicaContent {
    const content = this.#contents.get(number);
    if (content === undefined) throw new Error(`no command has the number ${number}`);
    return content;
  }
}
