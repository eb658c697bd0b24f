/** Random stories of three people with two documents and few values, so that equal edits are common. story-model.ts has the law. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { Doc, Settings } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { type Card, type Cards, noNetwork, pullsOnly, RuledWorld, soon, strategies } from './ruled-world.ts';
import { brokenLawsOf, type Deed, type Fields, upgradeDefault } from './story-model.ts';

const world = new RuledWorld();
const ids = ['a', 'b'];
const names = ['title', 'col'] as const;
const stepCount = 24;

/** Stories that have shown a fault: equal resolutions, sides whose field versions cannot be compared, and a choice after a write. */
const findings = [118, 1_022, 1_254, 2_192, 7_019, 7_074, 7_085, 7_109, 8_129];

/** With an upgrade: an equal edit and a returned value, both from before the device had heard of `merge`. */
const findingsWithUpgrade = [4_128, 7_017];

const fieldsOf = ({ col, title }: Card): Fields => ({ col: col ?? upgradeDefault, title });

class Story {
  readonly lines: string[] = [];
  readonly deeds: Deed[] = [];
  readonly atNode = new Set<Deed>();
  readonly random: SeededRandom;
  /** All documents begin as one seed without `col`, which the apps of Anna and Cleo add. Each deletion is undone at once. */
  readonly hasUpgrade: boolean;
  /** In some stories that seed has `col: null`, which the upgrade converts. */
  readonly emptyCol: object;

  constructor(seed: number, hasUpgrade: boolean) {
    this.random = new SeededRandom(seed);
    this.hasUpgrade = hasUpgrade;
    this.emptyCol = seed % 3 === 1 ? { col: null } : {};
  }

  value(): string {
    return this.random.pick(['x', 'y']);
  }
}

async function personOf(story: Story, who: string, database: string, isNew: boolean) {
  const { hasUpgrade, random } = story;
  const upgrade =
    hasUpgrade && who !== 'Ben' ? (card: Doc<Card>) => ({ ...card, col: card.col ?? upgradeDefault }) : undefined;
  const phone = await world.person(database, { isNew, ...(upgrade && { upgrade }) });
  const received = new Set<Deed>();
  const blindIds = new Set<string>();
  const found = new Set<Deed>();
  let hasSynced = !isNew;

  function did(id: string, wrote: Fields | undefined): void {
    const time = story.deeds.length;
    for (const own of hasSynced ? [] : received) if (own.id === id) own.time = time;
    const deed = { id, wrote, time, found: blindIds.has(id) ? found : undefined, received: new Set(received) };
    story.deeds.push(deed);
    received.add(deed);
    story.lines.push(`${time}: ${who} ${wrote ? `writes ${JSON.stringify(wrote)} in` : 'deletes'} ${id}`);
  }

  function pulled(): void {
    for (const deed of story.atNode) for (const set of hasSynced ? [received] : [received, found]) set.add(deed);
    hasSynced = true;
    blindIds.clear();
  }

  async function act(cards: Cards, id: string): Promise<void> {
    const card = await cards.get(id);
    const conflict = (await collect(cards.conflicts())).find((each) => each.id === id);
    if (!card && hasUpgrade) {
      story.lines.push(`${who} seeds ${id}`);
      await cards.seed([{ _id: id, title: 'x', ...story.emptyCol }]);
    } else if (!card && random.chance(0.5)) {
      const title = random.pick(['x', 'x', 'default']);
      story.lines.push(`${who} seeds ${id} with ${title}`);
      await cards.seed([{ _id: id, title, col: 'x' }]);
    } else if (!card) {
      const wrote = { title: story.value(), col: story.value() };
      if (!hasSynced) blindIds.add(id);
      await cards.put({ _id: id, ...wrote });
      did(id, wrote);
    } else if (!hasUpgrade && random.chance(0.2)) {
      await cards.remove(card);
      did(id, undefined);
    } else if (hasUpgrade && !conflict && random.chance(0.2)) {
      story.lines.push(`${who} deletes ${id}, and undoes that`);
      await cards.remove(card);
      await cards.save(card, {});
    } else if (conflict && random.chance(0.5)) {
      const { document, rev } = random.pick(conflict.sides);
      story.lines.push(`${who} resolves the conflict of ${id}`);
      try {
        await cards.settle(conflict, { keep: rev });
      } catch (error) {
        expect(error).toMatchObject({ status: 409, reason: expect.stringContaining('would drop a later write') });
        story.lines.push('That would drop a later write, and fails');
        return;
      }
      const contested = names.filter((name) => conflict.sides.some((side) => side.document[name] !== document[name]));
      did(id, Object.fromEntries(contested.map((name) => [name, fieldsOf(document)[name]])));
    } else {
      const name = random.pick(names);
      const wrote = { [name]: card[name] === 'x' ? 'y' : 'x' };
      await cards.update(id, (now) => ({ ...now, ...wrote }));
      did(id, wrote);
    }
  }

  return {
    act: () => phone.tab(noNetwork, (cards) => act(cards, random.chance(0.75) ? 'a' : 'b')),
    async pull() {
      story.lines.push(`${who} pulls`);
      await phone.tab(pullsOnly, (cards) =>
        expect.poll(() => cards.sync.state === 'synced' || cards.sync.reason, soon).toBeTruthy(),
      );
      pulled();
    },
    async sync() {
      story.lines.push(`${who} syncs`);
      expect(await phone.sync()).toEqual([]);
      await world.node.databases.get(database).conflictsSettled();
      pulled();
      for (const deed of received) story.atNode.add(deed);
    },
    shapeOf: (card: Doc<Card>) => upgrade?.(card) ?? card,
    shown: (id: string) => phone.tab(noNetwork, (cards) => cards.get(id)),
  };
}

async function tell(settings: Settings, seed: number, hasUpgrade = false): Promise<void> {
  const story = new Story(seed, hasUpgrade);
  const { random } = story;
  const { name, remote } = await world.emptyBoard(settings);
  const people = [
    await personOf(story, 'Anna', name, false),
    await personOf(story, 'Ben', name, random.chance(0.5)),
    await personOf(story, 'Cleo', name, true),
  ];
  // Random keys choose the winners of conflicts. A step draws them a varying number of times, so all its draws are equal.
  let keySeed = seed * 1_000;
  const drawing = vi.spyOn(crypto, 'getRandomValues').mockImplementation((bytes) => {
    (bytes as Uint8Array).set(Buffer.from(new SeededRandom(keySeed).hex(bytes.byteLength), 'hex'));
    return bytes;
  });
  onTestFinished(() => drawing.mockRestore());
  const take = async (step: () => Promise<void>) => {
    keySeed += 1;
    await step();
    world.letTimePass();
  };
  for (let step = 0; step < stepCount; step += 1)
    await take(random.pick(people)[random.pick(['act', 'act', 'act', 'act', 'sync', 'sync', 'pull'] as const)]);
  for (const person of [...people, ...people, ...people]) await take(person.sync);
  for (const id of ids) {
    const winner = await remote.get(id, { conflicts: true });
    const others = await Promise.all((winner?._conflicts ?? []).map((rev) => remote.get(id, { rev })));
    const sides = (winner ? [winner, ...others] : []).map((side) => fieldsOf(side!));
    const deeds = story.deeds.filter((deed) => deed.id === id);
    const told = `seed ${seed}, ${id} has ${JSON.stringify(sides)}\n${story.lines.join('\n')}\n`;
    expect(brokenLawsOf(deeds, sides, settings.fields !== undefined), told).toEqual([]);
    const stored = await remote.get(id);
    for (const person of people) expect(await person.shown(id), told).toEqual(stored && person.shapeOf(stored));
  }
}

const databases = strategies.flatMap((strategy) => [
  { strategy },
  { strategy, resolver: 'merge' },
  { strategy, fields: { '*': 'latest' } },
]) as Settings[];

describe.each(databases)('under %j', (settings) => {
  const first = 1_000 * databases.indexOf(settings);
  const drawn = Array.from({ length: sizeOfRun(12, 300) }, (_, at) => first + at);
  const isOwn = (seed: number) => seed >= first && seed < first + 1_000;
  const seeds = [...new Set([...drawn, ...findings.filter(isOwn)])];
  const withUpgrade = [...new Set([...drawn.slice(0, sizeOfRun(6, 300)), ...findingsWithUpgrade.filter(isOwn)])];
  it.each(seeds)('no deed of a person is silently gone in story %i', (seed) => tell(settings, seed));
  if (settings.resolver ?? settings.fields)
    it.each(withUpgrade)('no upgrade or undo stands against a person in story %i', (seed) =>
      tell(settings, seed, true),
    );
});
