/** The setup and the first steps that stories with several leaders share. */

import type { ScenarioDirector, ScenarioScript, ScriptSteps } from '../../engine/director.ts';
import { storyOf } from '../../engine/play.ts';
import type { ShownDocument } from '../../happening.ts';
import type { ScenarioStory } from '../../run.ts';
import type { LabSetup } from '../../setup.ts';
import { MultiLeaderStage } from '../../stages/multi-leader/stage.ts';
import { aroundTheWorld } from '../places.ts';

export function multiLeaderStory(script: ScenarioScript, setup?: Partial<LabSetup>): ScenarioStory {
  const usual: LabSetup = {
    strategy: 'multi-leader',
    places: aroundTheWorld('seoul', 'new-york'),
    document: 'trip',
    settings: { resolver: 'keep' },
  };
  return storyOf(MultiLeaderStage, { ...usual, ...setup }, script);
}

/** Minsu writes a value, and all regions get it. */
export function* shared(run: ScenarioDirector, value: string): ScriptSteps {
  yield* run.rest(200);
  yield* run.write('minsu', 'n1', value);
  yield* run.spread(value);
  yield* run.rest(400);
}

/** Waits until each node has a merge and both of its parents, which may arrive later. */
export function* merged(run: ScenarioDirector): ScriptSteps {
  const hasMerge = ({ graph = [] }: ShownDocument) =>
    graph.some(({ parents }) => graph.filter(({ revision }) => parents.includes(revision)).length > 1);
  yield () => run.nodes.every((name) => run.state(name).documents.some(hasMerge));
}
