/** The parts of changing members, as docs/operating/members.md has them. The caller holds `Operator.change`. */

import type { SeededRandom } from '../../simulation/random.ts';
import { OptionsError } from '../../src/core/config/config.ts';
import { runClusterMembershipCommand } from '../../src/tools/cli/node.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { type Answer, isOk, type World } from './world.ts';

/** Starts a node with `--join`, in the region of one of the members. */
export async function startNewNode(world: World, random: SeededRandom): Promise<Host> {
  const { cluster } = world;
  const host = cluster.newHost(random.pick(cluster.members).region);
  await world.despiteFaults(() =>
    cluster.start(host, { join: random.pick(cluster.members).url }).then(
      () => undefined,
      (error: unknown) => (error instanceof OptionsError ? error.message : Promise.reject(error)),
    ),
  );
  return host;
}

/** The kind of each member, by name, from the first node whose list is confirmed and as wanted. */
async function kindsOfMembers(
  world: World,
  isWanted: (kinds: ReadonlyMap<string, string>) => boolean = () => true,
): Promise<Map<string, string>> {
  const kindsIn = ({ json }: Answer) =>
    new Map<string, string>(json.nodes.map(({ kind, name }: Record<string, string>) => [name, kind]));
  const isFinal = (answer: Answer) => isOk(answer) && !answer.json.unconfirmed && isWanted(kindsIn(answer));
  return kindsIn(await world.askUntil(isFinal, 'admin', 'GET /_cluster/nodes'));
}

/** Runs `tercet node …` until the members are as wanted: the command may fail although it has done its work. */
export async function changeMembers(
  world: World,
  random: SeededRandom,
  words: readonly string[],
  isDone: (kinds: ReadonlyMap<string, string>) => boolean,
): Promise<void> {
  await world.despiteFaults(async () => {
    const operator = Operator.of(world);
    const run = () => operator.run(runClusterMembershipCommand, random.pick(world.cluster.members), ...words);
    let { code, said } = await run();
    if (said.includes('which other nodes do not copy') && (await operator.deleteNodeLocalCopies()))
      ({ code, said } = await run());
    // The list of a follower may lack the last promotion for a moment.
    const wasPromoted = words[0] === 'promote' && said.includes(`${words[1]} is a voter already`);
    // An earlier attempt has added the node, and a follower that lags does not list it yet.
    const wasAdded = words[0] === 'add' && /answers 409: \w+ is a .+ already/.test(said);
    return code === 0 || wasPromoted || isDone(await kindsOfMembers(world, wasAdded ? isDone : undefined))
      ? undefined
      : `tercet node ${words.join(' ')} fails: ${said}`;
  });
}

/** Runs a command that removes the node, and then stops that node for good. @param added the command also takes this node in */
export async function removeMember(
  world: World,
  random: SeededRandom,
  host: Host,
  words: readonly string[],
  added?: Host,
) {
  const { cluster, time } = world;
  const operator = Operator.of(world);
  const isGone = (kinds: ReadonlyMap<string, string>) => !kinds.has(host.name);
  const hadFaults = operator.faultsSince();
  await changeMembers(world, random, words, isGone);
  const wasDisturbed = hadFaults();
  cluster.members.splice(cluster.members.indexOf(host), 1, ...(added ? [added] : []));
  await time.wait(random.pick([1, 3_000]));
  while (!(await operator.take(host, () => host.stop()))) await time.wait(500);
  // The other nodes admit a node again that asks before it is stopped, if their `--peers` list it.
  await time.wait(1_000);
  const isBack = (await kindsOfMembers(world)).has(host.name);
  if (isBack) await changeMembers(world, random, ['remove', host.name], isGone);
  // The manual names a node that is unreachable at its removal, or that runs on after it.
  if (wasDisturbed || isBack) await operator.mayLoseUncopied('a node was removed without its data', host);
  await promoteLearners(world, random);
}

/** A change may take the vote from a node that is away. The operator gives it back. */
export async function promoteLearners(world: World, random: SeededRandom): Promise<void> {
  const learners = [...(await kindsOfMembers(world))].filter(([, kind]) => kind === 'learner').map(([name]) => name);
  const [first, second] = learners;
  if (first === undefined) return;
  const isAlone = world.cluster.members.length - learners.length === 1;
  const words = ['promote', first, ...(isAlone && second !== undefined ? ['--with', second] : [])];
  await changeMembers(world, random, words, (kinds) => kinds.get(first) === 'voter');
  await promoteLearners(world, random);
}
