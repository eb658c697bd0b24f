/** Somebody resolves a conflict with a document that has the edits of all sides. */

import { clientOf, drawWriter, orError, outcomeOf } from '../edits.ts';
import { cardId } from '../model/card.ts';
import type { Revision } from '../model/documents.ts';
import { taskIdPrefix } from '../model/task.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 2,
  async run(world, random) {
    const database = random.pick(world.databases);
    const { tercet, who } = clientOf(world, random, drawWriter(random, database));
    const calls = tercet.database(database.name);
    const first = await orError(calls.conflicts()[Symbol.asyncIterator]().next());
    if (first instanceof Error || first.done || first.value.id === cardId || first.value.id.startsWith(taskIdPrefix))
      return;
    const sides = first.value.sides.map(({ document }) => document as Revision);
    if (sides.some(({ _attachments, text }) => _attachments ?? text)) return;
    const { _id, _rev, ...fields }: Revision = Object.assign({}, ...sides, { a: 0, b: 0 });
    const write = database.documents.begin('edit', { _id: first.value.id, ...fields });
    const result = await orError(calls.settle(first.value, { merged: { ...fields, [write.token]: true } }));
    database.documents.end(write, outcomeOf(result));
    world.say(`${who} resolves ${database.name}/${write.id} with ${write.token}: ${write.outcome}`);
  },
};
