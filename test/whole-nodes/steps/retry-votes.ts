/**
 * An offline person votes and edits in a draft and a form, beside another device. A validation function refuses some of that, the
 * person goes on, and the app retries. Each vote must count once, on every side of a conflict. Then a collection of TanStack DB votes
 * for two rows in each transaction.
 */

import { createCollection } from '@tanstack/db';
import { type DeviceDatabase, memoryStorage } from '../../../src/sdk/device/device.ts';
import { tercetCollectionOptions } from '../../../src/sdk/tanstack/tanstack.ts';
import { openVoter, type VotedCard } from '../../device/voter.ts';
import { drawReplication, withFields } from '../layout.ts';
import { tombstoneHorizonMs } from '../model/documents.ts';
import { Operator } from '../operator.ts';
import { deviceVisitsTo, withOwnDatabase } from '../own-database.ts';
import type { Step } from '../steps.ts';

const blank = { _id: 'a', votes: 0, title: '' };
const lock = { validate_doc_update: "function (card) { if (card._id === 'a') throw { forbidden: 'locked' }; }" };

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const operator = Operator.of(world);
    const [name, other] = [`poll-${random.hex(4)}`, memoryStorage()];
    // An `async` write that a new leader has missed comes back at an unknown time.
    const { ack: _ack, ...drawn } = withFields(drawReplication(random));
    let isOnline = true;
    const send: typeof fetch = (url, init) =>
      isOnline ? world.fetchOf('admin')(url, init) : Promise.reject(new TypeError('fetch failed'));
    const [visit, visitOther] = [deviceVisitsTo(world, random, name, { send }), deviceVisitsTo(world, random, name)];

    async function whileLocked(path: string, work: () => Promise<void>): Promise<void> {
      await world.insist('admin', `PUT ${path}`, lock, 409);
      await operator.untilCalm();
      await work();
      const { json } = await world.insist('admin', `GET ${path}`);
      await world.insist('admin', `PUT ${path}`, { _rev: json._rev }, 409);
      await operator.untilCalm();
    }

    async function vote(cards: DeviceDatabase<VotedCard>): Promise<void> {
      const beganAtMs = world.time.monotonic();
      const voter = await openVoter(cards, random, {
        isDense: random.chance(0.5),
        isPartial: random.chance(0.3),
        patch: (change) => visitOther(other, (poll) => poll.patch('a', change)),
      });
      const sync = () => {
        isOnline = true;
        return world.eventually('synced clients agree', async () =>
          cards.sync.state === 'synced' ? undefined : `${name}: ${JSON.stringify(cards.sync)}`,
        );
      };
      for (const round of [1, 2, 3]) {
        isOnline = false;
        await voter.actSome();
        await (round < 3 && random.chance(0.7) ? whileLocked(`/${name}/_design/lock${round}`, sync) : sync());
        voter.story.push('listed', cards.sync.refused.length);
        if (round === 3 || random.chance(0.3)) await voter.retryAll();
      }
      await voter.close();
      await sync();
      // Leaderless replicas forget old ends of sides.
      if (world.time.monotonic() - beganAtMs > tombstoneHorizonMs) return;
      await world.eventually('fields merge by their rules', async () => {
        const { json } = await world.insist('admin', `GET /${name}/a?open_revs=all`);
        const counts = json.flatMap(({ ok }: { ok: VotedCard }) => ('_deleted' in ok ? [] : ok.votes));
        const shown = `${name} has ${counts} votes after ${JSON.stringify(voter.story)}`;
        world.say(shown);
        return String([...new Set(counts)]) === String(voter.votes())
          ? undefined
          : `${shown}, but should have ${voter.votes()}`;
      });
    }

    async function voteInTransactions(poll: DeviceDatabase<{ votes: number }>): Promise<void> {
      const ids = ['left', 'right'];
      const rows = createCollection({ ...tercetCollectionOptions(poll), gcTime: 0 });
      await rows.preload();
      await rows.insert(ids.map((_id) => ({ _id, votes: 0 }))).when('settled');
      const transactions = [1, 2, 3].map(() =>
        rows.update(ids, { optimistic: random.chance(0.5) }, (drafts) => {
          for (const draft of drafts) draft.votes += 1;
        }),
      );
      await Promise.all(transactions.map((each) => each.when('settled')));
      await rows.cleanup();
      await world.eventually('transactions are whole', async () => {
        const counts = await Promise.all(
          ids.map(async (id) => (await world.insist('admin', `GET /${name}/${id}`, undefined, 404)).json.votes),
        );
        return String(counts) === '3,3' ? undefined : `${name} has ${counts} votes after three transactions`;
      });
    }

    await withOwnDatabase(world, name, async () => {
      await world.insist('admin', `PUT /${name}`, { replication: { ...drawn, fields: { votes: 'counter' } } }, 412);
      await operator.untilCalm();
      await visitOther(other, (poll) => poll.put(blank));
      await visit(memoryStorage(), (cards) => vote(cards as DeviceDatabase<VotedCard>));
      await visitOther(other, (poll) => voteInTransactions(poll as DeviceDatabase<{ votes: number }>));
    });
  },
};
