import type { ScenarioDirector, ScriptSteps } from '../engine/director.ts';
import type { ScenarioStory } from '../run.ts';
import { leaderlessStory } from './leaderless/opening.ts';
import { multiLeaderStory } from './multi-leader/opening.ts';
import { aroundTheWorld, oneRegion } from './places.ts';
import { singleLeaderStory } from './single-leader/opening.ts';
import { strategyLabels } from './strategy-labels.ts';

function* script(run: ScenarioDirector): ScriptSteps {
  run.chapter({
    en: [
      'The cluster is yours',
      'Write something, then try to lose it: kill nodes, cut lines, skew clocks. If you regret a step, go back in time.',
    ],
    ko: [
      '마음대로 해 보세요',
      '값을 하나 쓰고, 그 값을 잃게 만들어 보세요. 노드를 죽이고, 연결을 끊고, 시계를 틀어도 됩니다. 후회되면 시간을 되돌리면 됩니다.',
    ],
  });
  yield* run.rest(3_000);
}

export const stories = [
  singleLeaderStory(script, { places: oneRegion(5) }),
  multiLeaderStory(script, { places: aroundTheWorld('seoul', 'new-york', 'paris', 'sydney', 'nairobi') }),
  leaderlessStory(script, { places: oneRegion(5), settings: { preset: 'dynamo' } }),
].map((story): ScenarioStory => ({ ...story, label: strategyLabels[story.setup.strategy] }));
