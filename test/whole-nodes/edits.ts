/** The edits that people make, whichever program they use. */

import type { SeededRandom } from '../../simulation/random.ts';
import { connect, TercetError } from '../../src/sdk/client/client.ts';
import type { Revision, Write } from './model/documents.ts';
import { ClientSockets, firstSeedWithSockets } from './sockets.ts';
import { credentialsOf, type Database, type Person, type World } from './world.ts';

/** Few documents, so that people meet in them. */
export const ids = ['one', 'two', 'three'];

export function drawWriter(random: SeededRandom, { isShared }: Database): Person {
  return random.pick(isShared ? ['anna', 'ben', 'cleo'] : ['anna', 'ben']);
}

/** Adds the token of a new write, and often changes a field that others change too. */
export function editOf(random: SeededRandom, read: Revision, { token }: Write): Revision {
  const flag = random.pick(['a', 'b']);
  const change = random.pick([{}, { [flag]: read[flag] === 1 ? 0 : 1 }, { [flag]: 1 }, { n: random.between(0, 9) }]);
  const { imported: _imported, ...kept } = read;
  return { a: 0, b: 0, ...kept, ...change, [token]: true };
}

/**
 * The typed client of a person, who knows one node or all of them.
 * @param disturb gives the client a worse network, and keeps it on HTTP
 */
export function clientOf(
  world: World,
  random: SeededRandom,
  person: Person,
  disturb?: (send: typeof fetch) => typeof fetch,
) {
  const { urls } = world.cluster;
  const known = random.sample(urls, random.chance(0.6) ? 1 : urls.length);
  const send = world.fetchOf(person);
  const options = {
    credentials: credentialsOf(person),
    fetch: disturb?.(send) ?? send,
    strict: true,
    strictJson: true,
  };
  const tercet = connect(known, { ...options, deadlineMs: 10_000 });
  if (world.seed >= firstSeedWithSockets && !disturb)
    world.keep('sockets', () => new ClientSockets(world)).offerTo(tercet);
  return { tercet, who: `${person} at ${known.map((url) => url.slice(7, 9))}` };
}

/** The result of a client's call, or the error that the manual tells programs to expect. */
export function orError<Result>(call: Promise<Result>): Promise<Result | TercetError> {
  return call.catch((error: unknown) => {
    if (error instanceof TercetError) return error;
    throw error;
  });
}

export function outcomeOf(result: unknown): Write['outcome'] {
  if (!(result instanceof TercetError)) return 'acknowledged';
  return result.writeOutcome === 'did_not_happen' ? 'refused' : 'open';
}

type Calls = ReturnType<ReturnType<typeof connect>['database']>;

interface WriteTarget {
  readonly database: Database;
  readonly id: string;
  readonly kind: 'edit' | 'deletion';
  /** Default: anybody who may have a right. */
  readonly person?: Person;
}

/** Somebody reads a document with the typed client, thinks for a moment, and writes it. */
export async function readAndWrite(
  world: World,
  random: SeededRandom,
  { database, id, kind, person = drawWriter(random, database) }: WriteTarget,
  send: (calls: Calls, read: Revision, write: Write) => Promise<unknown> | undefined,
): Promise<void> {
  const { tercet, who } = clientOf(world, random, person);
  const calls = tercet.database(database.name);
  const { shownUntilMs } = database.documents;
  const found = await orError(calls.get(id));
  if (found instanceof TercetError) return world.say(`${who} cannot read ${id}: ${found.message}`);
  const read = (found ?? { _id: id }) as Revision;
  world.see(database, read);
  await world.time.wait(random.pick([1, 1, 20, 2_000]));
  const write = database.documents.begin(kind, read, shownUntilMs);
  const sent = send(calls, read, write);
  if (sent === undefined) return database.documents.end(write, 'refused');
  const result = await orError(sent);
  database.documents.end(write, outcomeOf(result));
  const answer = result instanceof Error ? result.message : JSON.stringify(result);
  world.say(
    `${who}: ${kind} ${write.token} of ${database.name.slice(0, 3)}/${id} ${read._rev ?? ''} is ${write.outcome}: ${answer}`,
  );
}
