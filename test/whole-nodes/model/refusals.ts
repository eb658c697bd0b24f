/**
 * The failures of commands that an operator may get, and after which the manual says to run the command again. operator.ts repeats
 * a command after no other one. A command tells only its words, so they decide.
 */

import { BrokenPromise } from './broken-promise.ts';
import type { Contact, DisturbanceKind } from './contact.ts';

const refusalsByCause: Readonly<Record<DisturbanceKind, readonly RegExp[]>> = {
  fault: [
    /Cannot reach a node/,
    /No node of Tercet answers|does not show its cluster/,
    /^outcome +(not_elected|leader_alive)/m,
    /answers 412: After this change too few voters would be in touch/,
    /answers 412: \w+ does not answer/,
    /All nodes need the bucket .* does not answer/,
    /on all nodes, and there is no answer from/,
  ],
  // A database is being replaced, or a new node does not have it yet.
  change: [/answers 404: Database does not exist/],
};

const refusalsOfAnyCause = [
  /answers 503/,
  /answers 412: .* try again when it has caught up/,
  /The last change of the members is not confirmed/,
  /Run the command again when that has passed/,
  /The overwrite could not see/,
];

/** @param said the output of a command that has failed @param sinceMs when that command began */
export function checkRefusal(contact: Contact, said: string, sinceMs: number): void {
  const explains = (cause: DisturbanceKind) =>
    [...refusalsByCause[cause], ...refusalsOfAnyCause].some((words) => words.test(said));
  if (!contact.kindsSince(sinceMs).some(explains))
    throw new BrokenPromise('the cluster recovers', `No fault explains this: ${said}`);
}
