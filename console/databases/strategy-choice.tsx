/** Lets a person choose how a database is replicated, and says what that way may lose. */

import { computed } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { dictionary } from '../../examples/shared/language.ts';
import { overview } from '../cluster/watch.ts';
import type { Replication } from './infos.ts';
import { words as names } from './words.ts';

/** The default of each strategy is its first choice. */
export const choices = {
  majority: { strategy: 'single-leader', ack: 'semi-sync' },
  all: { strategy: 'single-leader', ack: 'sync' },
  leader: { strategy: 'single-leader', ack: 'async' },
  keep: { strategy: 'multi-leader', resolver: 'keep' },
  merge: { strategy: 'multi-leader', resolver: 'merge' },
  text: { strategy: 'multi-leader', resolver: 'text' },
  last: { strategy: 'multi-leader', resolver: 'last-write-wins' },
  quorum: { strategy: 'leaderless' },
  one: { strategy: 'leaderless', r: 1, w: 1 },
} as const satisfies Record<string, Replication>;
export type Choice = keyof typeof choices;
type Strategy = Replication['strategy'];

const uncopied = {
  en: 'Writes that no other region has copied, if all disks of a region are gone. A node without a region is a region of its own.',
  ko: '한 리전의 디스크를 모두 잃으면, 다른 리전이 아직 복사하지 않은 쓰기를 잃습니다. 리전을 지정하지 않은 노드는 혼자서 한 리전입니다.',
};

const words = dictionary({
  en: {
    risk: 'What it may lose',
    alone: 'Everything since the last backup, if the disk of this single node is gone.',
    earlier: 'The earlier of two competing edits.',
    uses: {
      'single-leader': 'Orders, accounts, stock. A cut-off minority refuses writes.',
      'multi-leader': 'Notes, field data. Every region writes, also when it is cut off.',
      leaderless: 'Carts, sensors. No pause when a node dies.',
    },
    waits: 'A write waits for',
    competing: 'Competing edits',
    choices: {
      majority: [
        'a majority (semi-sync)',
        'Nothing, unless most disks are gone for good, or somebody forces a leader.',
      ],
      all: ['all voters (sync)', 'Nothing while one disk is left. One silent voter holds up every write.'],
      leader: ['the leader alone (async)', 'The latest writes, if the disk of the leader is gone for good.'],
      keep: ['stay as a conflict', uncopied.en],
      merge: ['are merged by field', uncopied.en],
      text: ['are merged by field, and "text" by character', uncopied.en],
      last: ['the last one wins', uncopied.en],
      quorum: [
        'most of its replicas',
        'The latest writes, if all disks that confirmed them are gone: two, with three replicas.',
      ],
      one: ['one replica (R = W = 1)', 'The latest writes, if one disk is gone. Reads may show old data.'],
    },
  },
  ko: {
    risk: '잃을 수 있는 데이터',
    alone: '노드가 하나뿐이므로, 그 디스크를 잃으면 마지막 백업 이후의 데이터를 모두 잃습니다.',
    earlier: '부딪친 편집 중 먼저 쓴 것을 잃습니다.',
    uses: {
      'single-leader': '주문, 계정, 재고. 고립된 소수 노드는 쓰기를 거절합니다.',
      'multi-leader': '메모, 현장 데이터. 연결이 끊겨도 리전마다 쓰기를 받습니다.',
      leaderless: '장바구니, 센서. 노드 하나가 죽어도 멈추지 않습니다.',
    },
    waits: '쓰기를 확인할 노드',
    competing: '편집이 부딪치면',
    choices: {
      majority: ['과반수 (semi-sync)', '디스크 과반수를 영영 잃거나 리더를 강제로 세우지 않는 한 없습니다.'],
      all: [
        '모든 투표 노드 (sync)',
        '디스크가 하나라도 남아 있으면 없습니다. 대신 한 노드만 응답하지 않아도 쓰기가 막힙니다.',
      ],
      leader: ['리더만 (async)', '리더의 디스크를 영영 잃으면 최근 쓰기를 잃습니다.'],
      keep: ['충돌로 남기기', uncopied.ko],
      merge: ['필드 단위로 병합', uncopied.ko],
      text: ['필드 단위로, "text"는 글자 단위로 병합', uncopied.ko],
      last: ['나중 것만 남기기', uncopied.ko],
      quorum: ['복제본 과반수', '쓰기를 확인한 디스크(복제본이 셋이면 둘)를 모두 잃으면 최근 쓰기를 잃습니다.'],
      one: [
        '복제본 하나 (R = W = 1)',
        '디스크 하나만 잃어도 최근 쓰기를 잃을 수 있습니다. 오래된 값을 읽을 수도 있습니다.',
      ],
    },
  },
});

const isAlone = computed(() => overview.value?.nodes.length === 1);

function choicesOf(strategy: Strategy): readonly Choice[] {
  return (Object.keys(choices) as Choice[]).filter((choice) => choices[choice].strategy === strategy);
}

/** Rules of fields work only with these resolvers. */
export function mergesByField(resolver: unknown): boolean {
  return resolver === 'merge' || resolver === 'text';
}

/** The choice itself, unless it would not merge the fields that have rules. */
export function fittingChoice(choice: Choice, hasFieldRules: boolean): Choice {
  const { resolver = 'merge' }: Replication = choices[choice];
  return hasFieldRules && !mergesByField(resolver) ? 'merge' : choice;
}

/** For a database with leaders. */
export function riskOf({ strategy, ack, resolver }: Replication): string {
  const isChosen = (choice: Replication) => (ack === undefined ? choice.resolver === resolver : choice.ack === ack);
  const choice = choicesOf(strategy).find((each) => isChosen(choices[each]));
  return choice === undefined ? '' : words().choices[choice][1]!;
}

interface RiskProps {
  readonly resolver: Replication['resolver'];
  /** What a cluster of several nodes may lose when disks fail. */
  readonly children: ComponentChildren;
}

export function Risk({ resolver, children }: RiskProps) {
  return (
    <p class="note risk" role="status">
      <b>{words().risk}</b> {resolver === 'last-write-wins' && `${words().earlier} `}
      {isAlone.value ? words().alone : children}
    </p>
  );
}

interface StrategyChoiceProps {
  readonly choice: Choice;
  readonly hasFieldRules: boolean;
  readonly onChoose: (choice: Choice) => void;
}

export function StrategyChoice({ choice, hasFieldRules, onChoose: choose }: StrategyChoiceProps) {
  const chosen = choices[choice];
  const offered = choicesOf(chosen.strategy).filter((each) => fittingChoice(each, hasFieldRules) === each);
  return (
    <>
      <fieldset class="options">
        <legend>{names().strategy}</legend>
        {(Object.keys(words().uses) as Strategy[]).map((strategy) => (
          <label key={strategy}>
            <input
              type="radio"
              name="strategy"
              checked={strategy === chosen.strategy}
              onChange={() => choose(choicesOf(strategy)[0]!)}
            />
            {names().strategies[strategy]}
            <small>{words().uses[strategy]}</small>
          </label>
        ))}
      </fieldset>
      <label>
        {'resolver' in chosen ? words().competing : words().waits}
        <select value={choice} onChange={(event) => choose(event.currentTarget.value as Choice)}>
          {offered.map((each) => (
            <option key={each} value={each}>
              {words().choices[each][0]}
            </option>
          ))}
        </select>
      </label>
      <Risk resolver={(chosen as Replication).resolver}>{words().choices[choice][1]}</Risk>
    </>
  );
}
