/** A transaction edits two documents, which nothing else writes. Only a single-leader database takes it. */

import { clientOf, drawWriter, editOf, orError, outcomeOf } from '../edits.ts';
import { BrokenPromise } from '../model/broken-promise.ts';
import { type Revision, tokensOf, type Write } from '../model/documents.ts';
import { agreedLeaves } from '../replicas.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 3,
  async run(world, random) {
    const database = random.pick(world.databases);
    const { documents, name } = database;
    const { tercet, who } = clientOf(world, random, drawWriter(random, database));
    let writes: Write[] = [];
    const transaction = tercet.database(name).transact(async (tx) => {
      // The client calls this function again only when the last attempt was refused.
      for (const write of writes.splice(0)) documents.end(write, 'refused');
      const read = await Promise.all(
        ['left', 'right'].map(async (_id) => ((await tx.get(_id)) ?? { _id }) as Revision),
      );
      writes = read.map((revision) => documents.begin('edit', revision));
      for (const [at, revision] of read.entries()) tx.put(editOf(random, revision, writes[at]!));
    });
    const result = await orError(transaction);
    for (const write of writes) documents.end(write, outcomeOf(result));
    world.say(`${who}: the transaction ${writes.map(({ token }) => token)} is ${outcomeOf(result)}. ${result ?? ''}`);
    world.endings.check.push(async () => {
      const tokens = (await agreedLeaves(world, database)).flatMap(tokensOf);
      const kept = writes.filter(({ token }) => tokens.includes(token));
      if (kept.length === 1) throw new BrokenPromise('transactions are whole', `${name} has only ${kept[0]!.token}`);
    });
  },
};
