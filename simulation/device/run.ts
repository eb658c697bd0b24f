/**
 * One run of phones from one seed. People type while lines break, batteries die, storages fill and rights change. Then no word may
 * be missing, every phone must show what the nodes show, and all must be silent.
 */

import { isUnsent, sidesIn } from '../../src/device/core/entry.ts';
import { findFailure } from '../failure.ts';
import type { Violation } from '../history.ts';
import type { SeededRandom } from '../random.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, World } from '../world.ts';
import { deviceBugs, productionCore } from './canaries.ts';
import { SyncNode } from './node.ts';
import { Person, wordsIn } from './person.ts';
import { Phone } from './phone.ts';

export const deviceProfile = 'devices';

export interface DeviceRunOptions {
  readonly seed: number;
  /** The number of phones. */
  readonly nodes: number;
  readonly seconds: number;
  readonly bug?: string | undefined;
}

const healingRounds = 20;

export function runDevices({ bug = '', nodes: phones, seconds, seed }: DeviceRunOptions): RunSummary {
  const world = new World(seed);
  const random = world.random.fork('people');
  const rule = random.chance(0.7) ? 'merge' : undefined;
  const tellPhones = (node: string) => {
    for (const { phone } of people) if (phone.node.name === node) phone.step({ kind: 'wish', work: 'pull' });
  };
  const nodes = ['n1', 'n2', 'n3']
    .slice(0, random.between(1, 3))
    .map((name) => new SyncNode(name, rule, () => tellPhones(name)));
  const core = { ...productionCore, ...deviceBugs[bug]?.canary };
  const people: Person[] = Array.from(
    { length: phones },
    (_, at) => new Person(new Phone(`p${at}`, world, nodes, core), random),
  );
  const wait = (ms: number) => world.runUntil(world.now() + microsecondsOf(ms));

  function healAndCheck(): Violation[] {
    for (const { phone } of people) Object.assign(phone, { loss: 0, isFull: false, mayWrite: true });
    for (let round = 0; round < healingRounds; round++) {
      wait(1_000);
      for (const node of nodes) for (const other of nodes) node.copyFrom(other);
    }
    for (const { phone } of people) phone.requests = 0;
    wait(60_000);
    return people.flatMap((person) => [...violationsOf(person)]);
  }

  const failure = findFailure(new Set(['liveness']), () => {
    while (world.now() < microsecondsOf(seconds * 1_000)) {
      wait(random.between(0, 50));
      act(random.pick(people), random);
      if (random.chance(0.2)) random.pick(nodes).copyFrom(random.pick(nodes));
    }
    const found = healAndCheck();
    // One person types alone, so that no other edit covers up for a push that was forgotten.
    const last = random.pick(people);
    last.phone.loss = random.pick([0, 1]);
    for (const ms of [10, 500]) {
      last.type();
      wait(ms);
    }
    return found.length > 0 ? found : healAndCheck();
  });
  return {
    seed,
    world,
    failure,
    records: people.flatMap(({ typed }) => typed),
    simulatedSeconds: world.now() / 1_000_000,
  };
}

/** Only the rights of this phone change. */
const unsteadyPhone = 'p0';

function act(person: Person, random: SeededRandom): void {
  const { phone } = person;
  if (random.chance(0.75)) return person.type();
  if (random.chance(0.5)) return person.settle();
  if (random.chance(0.3)) return phone.restart();
  phone.loss = random.pick([0, 0, 0.2, 1]);
  phone.isFull = random.chance(0.15);
  phone.mayWrite = phone.name !== unsteadyPhone || random.chance(0.5);
}

function* violationsOf({ phone: { name, node, pages, requests }, typed }: Person): Iterable<Violation> {
  const entries = [...pages.entries.values()];
  if (entries.some(isUnsent))
    return yield { checker: 'liveness', message: `${name} does not send its edits` };
  if (requests > 0) yield { checker: 'cost', message: `${name} makes ${requests} requests at rest` };
  const documents = [...new Set([...node.content.documents.keys(), ...pages.entries.keys()])].map((id) =>
    node.read(id),
  );
  const kept = new Set(
    wordsIn([...documents.flatMap(sidesIn), ...entries.flatMap(({ refused = [] }) => refused)]),
  );
  const lost = typed.filter((word) => !kept.has(word));
  if (lost.length > 0)
    yield {
      checker: 'words',
      message: `${lost.join(', ')} are neither on ${node.name} nor among refused edits`,
    };
  for (const document of documents) {
    const [here, there] = [pages.entry(document.id), document].map((each) =>
      sidesIn(each)
        .map(({ rev }) => rev)
        .join(),
    );
    if (here !== there)
      yield {
        checker: 'equality',
        message: `${document.id} is ${here} on ${name}, and ${there} on ${node.name}`,
      };
  }
  if (name !== unsteadyPhone && node.read(name).sides > 1)
    yield { checker: 'own-conflict', message: `${name} is in conflict with itself` };
}
