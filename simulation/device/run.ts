/**
 * One run of phones from one seed. People type while lines break, batteries die, storages fill and rights change. Phones roam, and
 * the law of `synced` is checked whenever one says so, and that of batches after each one. In every second run nodes are also cut off,
 * and return to older states. Then no word may be missing, every phone must show what the nodes show, and all must be silent. Every fourth run ends
 * with a time without faults, in which all type at once and no phone may pull.
 */

import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { findRevisionGraphNode } from '../../src/core/document/graph/revision-graph.ts';
import { liveLeafRevisionsOf, parseRevisionHistory } from '../../src/core/sync/synced-document.ts';
import { deviceEntryLiveLeaves, hasUnsentRevisions } from '../../src/sdk/device/core/document-entry.ts';
import { findFailure } from '../failure.ts';
import type { Violation } from '../history.ts';
import type { SeededRandom } from '../random.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import { deviceBugs, productionCore } from './canaries.ts';
import { type SyncCluster, SyncNode } from './node.ts';
import { SimulatedDeviceUser, wordsIn } from './person.ts';
import { type ObservedNodeState, SyncingPhone } from './phone.ts';

export const deviceProfile = 'devices';

export interface DeviceRunOptions {
  readonly seed: number;
  /** The number of phones. */
  readonly nodes: number;
  readonly seconds: number;
  readonly bug?: string | undefined;
}

const healingRounds = 20;
const editsAtOnce = 20;
/** The nodes' clock runs fast, so that their patience ends within a short run. */
const nodeMsPerMs = 20;

export function strategyOfSeed(seed: number) {
  return replicationStrategyNames[seed % replicationStrategyNames.length]!;
}

export function runDevices({ bug = '', nodes: phones, seconds, seed }: DeviceRunOptions): RunSummary {
  const world = new SimulatedWorld(seed);
  const random = world.random.fork('people');
  const news = world.random.fork('news');
  const rule = random.chance(0.7) ? 'merge' : undefined;
  const core = { ...productionCore, ...deviceBugs[bug]?.canary };
  const strategy = strategyOfSeed(seed);
  const nodes: SyncNode[] = [];
  const cluster: SyncCluster = {
    decideDeviceSync: core.decideDeviceSync,
    strategy,
    rule,
    nodes,
    nowMs: () => (world.now() / 1_000) * nodeMsPerMs,
    chance: (probability) => random.chance(probability),
    onChange(node) {
      world.after(microsecondsOf(news.between(0, 10)), () => broadcast(node));
    },
  };
  /** The chance that a node names the database in place of a batch. */
  let naming = news.pick([0, 0.1, 1]);

  function broadcast(node: SyncNode): void {
    const batch = node.nextBatch();
    for (const { phone } of people) {
      if (!batch || phone.node !== node) continue;
      if (news.chance(naming)) phone.step({ kind: 'due', work: 'pull' });
      else phone.receiver.send(batch, { node, content: node.content, restores: node.restores });
    }
  }

  // The replicas of a log answer as one, and a leader that is lost with its last writes is a restore.
  const count = strategy === 'single-leader' ? 1 : random.between(2, 3);
  nodes.push(...['n1', 'n2', 'n3'].slice(0, count).map((name) => new SyncNode(name, cluster)));
  const people: SimulatedDeviceUser[] = Array.from(
    { length: phones },
    (_, at) => new SimulatedDeviceUser(new SyncingPhone(`p${at}`, world, nodes, core), random),
  );
  const hasRestores = seed % 2 === 1;
  let backup = nodes.map((node) => node.backUp());
  /** The words that each phone showed when a node was restored. */
  const shown = new Map(people.map(({ phone }) => [phone, new Set<string>()]));

  /** The first violation that each checker has found during the run. */
  const early = new Map<string, Violation>();
  const note = (violation: Violation) => early.has(violation.checker) || early.set(violation.checker, violation);
  for (const { phone } of people) {
    phone.onSynced = (heard) => [...untruthsOf(phone, heard)].forEach(note);
    phone.onBatchStored = (heard) => [...differencesOf(phone, heard)].forEach(note);
  }

  /** Puts back one directory, or all of them, or restores the database from a backup into a new one. */
  function restore(): void {
    const kind = random.pick(['one', 'all', 'anew']);
    const restored = kind === 'one' ? [random.pick(nodes)] : nodes;
    for (const node of restored) {
      node.restore(backup[nodes.indexOf(node)]!);
      if (kind === 'anew') node.instance += 1;
    }
    for (const [phone, words] of shown) {
      // A phone may lose its last pull with the battery.
      if (phone.store({}, 'durable'))
        for (const word of wordsIn([...phone.pages.entries.values()].flatMap(deviceEntryLiveLeaves))) words.add(word);
      if (restored.includes(phone.node)) phone.breakLine();
    }
  }

  const wait = (ms: number) => world.runUntil(world.now() + microsecondsOf(ms));

  function healAndCheck(): Violation[] {
    for (const { phone } of people) Object.assign(phone, { loss: 0, isFull: false, mayWrite: true });
    for (const node of nodes) node.isCutOff = false;
    for (let round = 0; round < healingRounds; round++) {
      wait(1_000);
      for (const node of nodes) for (const other of nodes) node.copyFrom(other);
    }
    for (const { phone } of people) phone.requests = 0;
    wait(60_000);
    return [...early.values(), ...people.flatMap((person) => [...violationsOf(person, shown.get(person.phone)!)])];
  }

  /** Each phone begins with a pull, and must get in step while the others type. */
  function typeAtOnce(): void {
    naming = 0;
    // A phone that has roamed sends its last edits again with the next one. No batch shows those.
    for (const person of people) person.type();
    wait(3_000);
    for (const { phone } of people) {
      // The first edit of a partial entry needs its history.
      phone.pulls = -[...phone.pages.entries.values()].filter(({ cut }) => cut).length;
      phone.step({ kind: 'due', work: 'pull' });
    }
    for (let edits = 0; edits < editsAtOnce; edits++) {
      random.pick(people).type();
      wait(random.between(0, 30));
      if (random.chance(0.2)) random.pick(nodes).copyFrom(random.pick(nodes));
    }
    wait(3_000);
    // A phone cannot tell a parent that its node lacks from one that a short history leaves out, and asks.
    if (nodes.some(lacksParents)) return;
    for (const { name, pages, pulls } of people.map(({ phone }) => phone)) {
      if (pulls > 1) note({ checker: 'in-step', message: `${name} makes ${pulls - 1} pulls without a reason` });
      if (pages.facts.takenFrom !== undefined)
        note({ checker: 'in-step', message: `${name} has edits that its position does not cover` });
    }
  }

  const failure = findFailure(new Set(['liveness']), () => {
    for (let busyMs = 0; busyMs < seconds * 1_000;) {
      const ms = random.between(0, 50);
      busyMs += ms;
      wait(ms);
      act(random.pick(people), random);
      if (random.chance(0.2)) random.pick(nodes).copyFrom(random.pick(nodes));
      if (hasRestores && random.chance(0.03)) backup = nodes.map((node) => node.backUp());
      if (hasRestores && random.chance(0.03)) restore();
      if (hasRestores && random.chance(0.1)) random.pick(nodes).isCutOff = random.chance(0.5);
      // Phones say `synced` only while people pause.
      if (random.chance(0.1)) wait(500);
      for (const { phone } of people) if (random.chance(0.2)) phone.roam();
      if (random.chance(0.1)) wait(500);
      if (!hasRestores) people.flatMap(({ phone }) => [...lossesOf(phone)]).forEach(note);
    }
    const found = healAndCheck();
    // One person types alone, so that no other edit covers up for a push that was forgotten.
    const last = random.pick(people);
    last.phone.loss = random.pick([0, 1]);
    for (const ms of [10, 500]) {
      last.type();
      wait(ms);
    }
    if (found.length === 0) found.push(...healAndCheck());
    if (found.length > 0 || seed % 4 !== 2) return found;
    typeAtOnce();
    return healAndCheck();
  });
  return {
    seed,
    world,
    failure,
    records: people.flatMap(({ typed }) => typed),
    simulatedSeconds: world.now() / 1_000_000,
  };
}

function lacksParents({ content }: SyncNode): boolean {
  return [...content.documents.values()].some(({ graph }) =>
    graph.nodes.some(({ parents }) => parents.some((parent) => !findRevisionGraphNode(graph, parent))),
  );
}

/** Only the rights of this phone change. */
const unsteadyPhone = 'p0';

function act(person: SimulatedDeviceUser, random: SeededRandom): void {
  const { phone } = person;
  if (random.chance(0.75)) return person.type();
  if (random.chance(0.5)) return person.resolveConflict();
  if (random.chance(0.3)) return phone.restart();
  phone.loss = random.pick([0, 0, 0.2, 1]);
  phone.isFull = random.chance(0.15);
  phone.mayWrite = phone.name !== unsteadyPhone || random.chance(0.5);
}

/** A phone that says `synced` shows only what its node has, and knows all that the node had at its last answer. */
function* untruthsOf(
  { name, pages }: SyncingPhone,
  { content, node, restores }: ObservedNodeState,
): Iterable<Violation> {
  const untruth = (what: string) => ({
    checker: 'synced',
    message: `${name} says synced at ${node.name}, ${what}`,
  });
  // No phone can know of a restore before its next request.
  for (const entry of node.restores === restores ? pages.entries.values() : []) {
    const graph = node.content.documents.get(entry.id)?.graph;
    for (const { rev } of deviceEntryLiveLeaves(entry))
      if (!graph || !findRevisionGraphNode(graph, rev)) yield untruth(`which lacks ${rev} of ${entry.id}`);
  }
  for (const [id, { graph }] of content.documents)
    for (const side of liveLeafRevisionsOf(graph))
      if (!findRevisionGraphNode(parseRevisionHistory(pages.entry(id).history), side))
        yield untruth(`and lacks ${side} of ${id}`);
}

/**
 * After a batch a phone has what a pull at that time would have brought. Any other side is an own edit that it will send, or that it
 * will ask for when it resumes.
 */
function* differencesOf({ name, pages }: SyncingPhone, { content, node }: ObservedNodeState): Iterable<Violation> {
  const difference = (what: string) => ({
    checker: 'batch',
    message: `after a batch of ${node.name}, ${name} ${what}`,
  });
  const { takenFrom = Infinity } = pages.facts;
  for (const id of new Set([...content.documents.keys(), ...pages.entries.keys()])) {
    const [entry, there] = [pages.entry(id), node.read(id, undefined, content)];
    if (entry.isStale) continue;
    for (const { rev } of deviceEntryLiveLeaves(there))
      if (!entry.history.includes(rev)) yield difference(`lacks ${rev} of ${id}`);
    for (const { body, rev } of deviceEntryLiveLeaves(entry)) {
      const isShown = deviceEntryLiveLeaves(there).some((side) => side.rev === rev && side.body === body);
      const isAhead = entry.unsent?.includes(rev) || (!there.history.includes(rev) && entry.sequence! > takenFrom);
      if (!isShown && !isAhead) yield difference(`shows ${rev} of ${id}, which its position does not cover`);
    }
  }
}

/** Nothing is lost while all nodes are in touch and keep their data, however slowly they copy. */
function* lossesOf({ name, pages }: SyncingPhone): Iterable<Violation> {
  for (const { id, refused = [] } of pages.pending.values())
    if (refused.some(({ error }) => error === 'lost'))
      yield { checker: 'false-loss', message: `${name} takes a version of ${id} for lost` };
}

function* violationsOf(
  { phone: { name, node, pages, requests }, typed }: SimulatedDeviceUser,
  shown: ReadonlySet<string>,
): Iterable<Violation> {
  const entries = [...pages.entries.values()];
  if (entries.some(hasUnsentRevisions))
    return yield { checker: 'liveness', message: `${name} does not send its edits` };
  if (requests > 0) yield { checker: 'cost', message: `${name} makes ${requests} requests at rest` };
  const documents = [...new Set([...node.content.documents.keys(), ...pages.entries.keys()])].map((id) =>
    node.read(id),
  );
  const kept = new Set(
    wordsIn([...documents.flatMap(deviceEntryLiveLeaves), ...entries.flatMap(({ refused = [] }) => refused)]),
  );
  const lost = typed.filter((word) => !kept.has(word));
  if (lost.length > 0)
    yield {
      checker: 'words',
      message: `${lost.join(', ')} are neither on ${node.name} nor among refused edits`,
    };
  const dropped = [...shown].filter((word) => !kept.has(word));
  if (dropped.length > 0) yield { checker: 'last-copy', message: `${name} has dropped ${dropped.join(', ')}` };
  for (const document of documents) {
    const [here, there] = [pages.entry(document.id), document].map((each) =>
      deviceEntryLiveLeaves(each)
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
