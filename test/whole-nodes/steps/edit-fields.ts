/**
 * One or more people change the card of a database with `fields` at once, with clients or on devices. Their edits are often equal,
 * and a client often misses an answer and sends its request again.
 */

import type { SeededRandom } from '../../../simulation/random.ts';
import type { DatabaseClient } from '../../../src/sdk/client/client.ts';
import { deviceOf } from '../devices.ts';
import { clientOf, drawWriter, orError, outcomeOf } from '../edits.ts';
import { applyCardChange, type CardChange, type CardRevision, cardId } from '../model/card.ts';
import type { Step } from '../steps.ts';
import type { Database, World } from '../world.ts';

/** Several people may add this item, and nobody removes it. */
const commonItem = 'red';

function drawChange(random: SeededRandom, { labels = [], status }: CardRevision, unique: string): CardChange {
  const removable = labels.filter((item) => item !== commonItem);
  return random.pick<CardChange>([
    { kind: 'vote', difference: 1 },
    { kind: 'vote', difference: 1 },
    { kind: 'vote', difference: random.pick([-3, 10, 100, 1_000]) },
    { kind: 'add', item: labels.includes(commonItem) || random.chance(0.7) ? unique : commonItem },
    removable.length > 0 ? { kind: 'remove', item: random.pick(removable) } : { kind: 'add', item: unique },
    { kind: 'status', value: unique, replaced: status },
  ]);
}

function begin(random: SeededRandom, { card, documents }: Database, read: CardRevision) {
  const write = documents.begin('change', read);
  const change = drawChange(random, read, write.token);
  card.begin(change, write);
  return { change, write, told: `${write.token} ${Object.values(change).join(' ')} on ${read._rev}` };
}

/** A vote goes as a patch if the person has read an odd generation. */
function patchOf(
  calls: Pick<DatabaseClient<Record<string, unknown>>, 'patch'>,
  { _rev = '0' }: CardRevision,
  change: CardChange,
) {
  if (change.kind !== 'vote' || Number.parseInt(_rev, 10) % 2 === 0) return undefined;
  return calls.patch(cardId, { increment: { votes: change.difference } });
}

/** The node takes the first write, but its answer does not arrive. */
function losingFirstAnswer(send: typeof fetch): typeof fetch {
  let isLost = false;
  return async (url, init) => {
    const answer = await send(url, init);
    if (isLost || !new Headers(init?.headers).has('idempotency-key')) return answer;
    isLost = true;
    await answer.body?.cancel();
    throw new TypeError('fetch failed', { cause: new Error('the answer was lost') });
  };
}

async function editWithClient(world: World, random: SeededRandom, database: Database): Promise<void> {
  const person = drawWriter(random, database);
  const { tercet, who } = clientOf(world, random, person, random.chance(0.4) ? losingFirstAnswer : undefined);
  const calls = tercet.database(database.name);
  const found = await orError(calls.get(cardId));
  if (found instanceof Error) return world.say(`${who} cannot read the card: ${found.message}`);
  const read = (found ?? { _id: cardId }) as CardRevision;
  await world.time.wait(random.pick([1, 1, 20, 2_000]));
  const { change, told, write } = begin(random, database, read);
  const isUpdate = change.kind === 'vote' && random.chance(0.5);
  const result = await orError<unknown>(
    patchOf(calls, read, change) ??
      (isUpdate
        ? calls.update(cardId, (card) => applyCardChange({ ...card, _id: cardId }, change))
        : calls.put(applyCardChange(read, change))),
  );
  database.documents.end(write, outcomeOf(result));
  world.say(`${who}: ${told} is ${write.outcome}: ${result instanceof Error ? result : JSON.stringify(result)}`);
}

async function editOnDevice(world: World, random: SeededRandom, database: Database): Promise<void> {
  const { expectSynced, replica, who } = deviceOf(world, random, drawWriter(random, database), database);
  if (replica.sync.state === 'connecting' && random.chance(0.5)) await world.time.wait(300);
  const read = ((await replica.get(cardId)) ?? { _id: cardId }) as CardRevision;
  const { change, told, write } = begin(random, database, read);
  if (change.kind === 'status' && !replica.sync.isFilled) database.card.blindStatuses.add(change.value);
  const result = await orError(patchOf(replica, read, change) ?? replica.put(applyCardChange(read, change)));
  if (result instanceof Error) database.documents.end(write, 'refused');
  else expectSynced(write);
  world.say(`${who} (${replica.sync.state}): ${told}: ${result instanceof Error ? result : result.rev}`);
}

export const step: Step = {
  weight: 14,
  needsFields: true,
  async run(world, random) {
    const database = world.pickDatabase(random, ({ replication }) => replication.fields !== undefined)!;
    const edit = (writer: number) => {
      const own = random.fork(`writer ${writer}`);
      return (own.chance(0.4) ? editOnDevice : editWithClient)(world, own, database);
    };
    await Promise.all([1, 2, 3].slice(0, random.between(1, 3)).map(edit));
  },
};
