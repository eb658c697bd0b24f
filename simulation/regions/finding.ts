/** Nodes find the group of their region, by the decisions of src/replication/multi-leader/core/region-formation.ts. */

import { decideRegionFormation, type RegionStatus } from '../../src/replication/multi-leader/core/region-formation.ts';
import type { SeededRandom } from '../random.ts';
import type { RegionsCanary } from './canaries.ts';

export interface RegionCandidate {
  readonly name: string;
  readonly region: string;
}

const roundsMax = 20;

/**
 * Lets nodes ask each other in turns, until each is in a group or has found that it is alone.
 * @returns the members of the group that the first candidate is in
 */
export function findGroup(
  candidates: readonly RegionCandidate[],
  { canary, random }: { readonly canary: RegionsCanary; readonly random: SeededRandom },
): readonly string[] {
  const groups = new Map<string, string>();
  const membersOf = (group: string | undefined) =>
    candidates.flatMap(({ name }) => (group !== undefined && groups.get(name) === group ? [name] : []));
  const regionStatusOf = ({ name, region }: RegionCandidate, requester: RegionCandidate): RegionStatus => {
    const group = groups.get(name);
    const told = canary.countsForeignVoter === true ? requester.region : region;
    return { region: told, group, members: membersOf(group), leader: undefined };
  };
  for (let round = 1; round <= roundsMax; round += 1) {
    for (const self of random.sample(candidates, candidates.length)) {
      if (groups.has(self.name)) continue;
      const heard = candidates
        .filter((other) => other !== self)
        .map((other) => [other.name, random.chance(0.2) ? undefined : regionStatusOf(other, self)] as const);
      const { name, region } = self;
      const facts = { self: name, region, others: new Map(heard), hasWaitTimedOut: false };
      const decision = decideRegionFormation(facts);
      if (decision.kind === 'found') groups.set(name, name);
      if (decision.kind === 'join') groups.set(name, decision.group);
    }
  }
  const first = candidates[0]!.name;
  const members = membersOf(groups.get(first));
  return members.length === 0 ? [first] : members;
}
