/** The setup and the first steps that stories with one leader share. */

import { each } from '../../claims.ts';
import type { ScenarioDirector, ScenarioScript, ScriptSteps } from '../../engine/director.ts';
import { storyOf } from '../../engine/play.ts';
import type { ScenarioStory } from '../../run.ts';
import type { LabSetup } from '../../setup.ts';
import { SingleLeaderStage } from '../../stages/single-leader/stage.ts';
import { oneRegion } from '../places.ts';

export function singleLeaderStory(script: ScenarioScript, setup?: Partial<LabSetup>): ScenarioStory {
  const usual: LabSetup = {
    strategy: 'single-leader',
    places: oneRegion(3),
    document: 'trip',
    settings: { ack: 'semi-sync' },
  };
  return storyOf(SingleLeaderStage, { ...usual, ...setup }, script);
}

/** Waits until one of these nodes leads, and has committed an entry of its epoch. */
export function elected(run: ScenarioDirector, among = run.nodes): ScriptSteps<string> {
  return run.first(
    among,
    ({ epoch, log = [], role }) => role === 'leader' && log.some((cell) => cell.epoch === epoch && cell.isCommitted),
  );
}

/** Waits for the first election, which is no part of the story. Returns the leader, then its followers. */
export function* opening(run: ScenarioDirector): ScriptSteps<readonly [string, string, string]> {
  const leader = yield* elected(run);
  yield* run.rest();
  const [one, other] = run.nodes.filter((name) => name !== leader);
  return [leader, one!, other!];
}

/** Minsu writes Seoul, and all nodes get it. */
export function* firstWrite(run: ScenarioDirector, leader: string): ScriptSteps {
  const { epoch } = run.state(leader);
  run.chapter({
    en: [
      'A write spreads through the leader',
      `${leader} leads, and its time in office is epoch ${epoch}. Minsu is planning a trip and writes “Seoul”. The leader adds that to its log and sends it to both followers. Once a majority has the entry on disk, it is committed: every later leader will have it.`,
    ],
    ko: [
      '쓰기는 리더를 거쳐 퍼집니다',
      `${leader} 노드가 리더이고, 이번 임기는 에포크 ${epoch}입니다. 여행을 준비하는 민수가 ‘서울’이라고 씁니다. 리더는 이를 로그에 적고 두 팔로워에게 보냅니다. 과반수가 디스크에 기록한 항목은 커밋되어, 리더가 바뀌어도 사라지지 않습니다.`,
    ],
    now: [{ node: leader, role: 'leader', epoch }],
    after: [
      { node: leader, log: 'Seoul', committed: '' },
      { arrived: 'append_accepted', to: leader },
      each(run.nodes, { committed: 'Seoul' }),
    ],
  });
  yield* run.write('minsu', leader, 'Seoul');
  yield* run.spread('Seoul');
  yield* run.rest();
}
