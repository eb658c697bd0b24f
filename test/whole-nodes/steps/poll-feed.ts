/** A program reads the changes since its last sequence, each time at another node. It must hear of every leaf. */

import { BrokenPromise } from '../model/broken-promise.ts';
import type { Revision } from '../model/documents.ts';
import { agreedLeaves, namesOf } from '../replicas.ts';
import type { Step } from '../steps.ts';
import { type Answer, isOk } from '../world.ts';

export const step: Step = {
  weight: 4,
  async run(world, random) {
    const database = random.pick(world.databases);
    const reader = world.keep(`reader of ${database.name}`, () => {
      world.endings.check.push(async () => {
        note(await world.insist('anna', line()));
        const names = namesOf(reader.heard);
        const missed = namesOf(await agreedLeaves(world, database)).filter((name) => !names.includes(name));
        if (missed.length > 0) throw new BrokenPromise('feeds skip nothing', `${database.name} has not told ${missed}`);
      });
      return { since: '0', heard: [] as Revision[] };
    });
    const line = () => `GET /${database.name}/_changes?style=all_docs&since=${reader.since}`;
    const note = ({ json }: Answer) => {
      for (const { changes, id } of json.results)
        for (const { rev } of changes) reader.heard.push({ _id: id, _rev: rev });
      reader.since = json.last_seq;
    };
    const host = random.pick(world.cluster.members);
    const answer = await world.ask(
      'anna',
      host,
      `${line()}${random.pick(['', '&limit=1', '&feed=longpoll&timeout=3000'])}`,
    );
    if (isOk(answer)) note(answer);
    world.say(`anna polls ${database.name} at ${host.name}: ${answer.status} ${JSON.stringify(answer.json)}`);
  },
};
