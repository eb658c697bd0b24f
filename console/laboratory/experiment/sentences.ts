/** Actions, answers and states in words. */

import { dictionary } from '../../../examples/shared/language.ts';
import { ackOf } from '../../../simulation/laboratory/engine/stage.ts';
import type { LabClientResponse, NodeState } from '../../../simulation/laboratory/happening.ts';
import { strategyLabels } from '../../../simulation/laboratory/scenarios/strategy-labels.ts';
import type {
  LabAckPolicy,
  LabAction,
  LabQuorum,
  LabReadConsistency,
  LabSetup,
} from '../../../simulation/laboratory/setup.ts';
import { roleName, roleSymbol } from '../../diagram/epochs.ts';
import { listOf, nameOf, say } from './names.ts';

export const verbs = dictionary<Record<LabAction['kind'], string>>({
  en: {
    kill: 'Kill',
    restart: 'Restart',
    pause: 'Pause',
    resume: 'Resume',
    promote: 'Promote',
    switch: 'Switch the strategy',
    damage: 'Damage the copy',
    check: 'Check',
    repair: 'Check and repair',
    isolate: 'Cut off',
    rejoin: 'Reconnect',
    cut: 'Cut',
    mend: 'Mend',
    slow: 'Delay',
    skew: 'Clock',
    quorum: 'Quorum',
    begin: 'The run begins',
    heal: 'Repair everything',
    leave: 'End the script',
    write: 'Write',
    read: 'Read',
  },
  ko: {
    kill: '끄기',
    restart: '재시작',
    pause: '멈추기',
    resume: '깨우기',
    promote: '승격',
    switch: '복제 방식 전환',
    damage: '사본 손상',
    check: '검사',
    repair: '검사 후 복구',
    isolate: '고립',
    rejoin: '다시 연결',
    cut: '끊기',
    mend: '잇기',
    slow: '지연',
    skew: '시계',
    quorum: '정족수',
    begin: '실행 시작',
    heal: '모두 복구',
    leave: '각본 끝내기',
    write: '쓰기',
    read: '읽기',
  },
});

export const terms = dictionary({
  en: {
    replica: 'replica',
    stand_in: 'stand-in',
    phone: 'phone',
    epoch: 'epoch',
    nothing: 'nothing',
    empty: 'no data yet',
    kept: 'to hand over',
    conflict: 'conflict',
    branch: 'closed branch',
    log: (last: number, committed: number) => `log up to ${last}, committed up to ${committed}`,
    revisions: (count: number) => `revisions: ${count}`,
    sources: 'copies from',
    digests: 'digests',
    equal: 'no copy differs',
    odd: 'wrong copy',
    book: 'In the book',
  },
  ko: {
    replica: '복제본',
    stand_in: '대리 노드',
    phone: '휴대폰',
    epoch: '에포크',
    nothing: '없음',
    empty: '아직 데이터 없음',
    kept: '전달 대기',
    branch: '닫힌 가지',
    conflict: '충돌',
    log: (last: number, committed: number) => `로그 ${last}번까지, 커밋 ${committed}번까지`,
    revisions: (count: number) => `리비전 ${count}개`,
    sources: '복제 원본',
    digests: '요약값',
    equal: '어긋난 사본 없음',
    odd: '어긋난 사본',
    book: '책의 주제',
  },
});

export const policies = dictionary<Record<LabAckPolicy | LabReadConsistency | 'usual', string>>({
  en: {
    usual: 'default',
    async: 'async',
    'semi-sync': 'semi-sync',
    sync: 'sync',
    eventual: 'eventual',
    session: 'session',
    linearizable: 'linearizable',
  },
  ko: {
    usual: '기본값',
    async: '비동기식',
    'semi-sync': '반동기식',
    sync: '동기식',
    eventual: '최종적 일관성',
    session: '세션 일관성',
    linearizable: '선형화 가능',
  },
});

const outcomes = dictionary({
  en: {
    write: 'Saved',
    read: 'Read',
    refused: 'Refused',
    conflict: 'Conflict',
    partial: 'Too few copies',
    unknown: 'Outcome unknown',
    silence: 'No answer',
  },
  ko: {
    write: '저장됨',
    read: '읽음',
    refused: '거절됨',
    conflict: '충돌',
    partial: '사본 부족',
    unknown: '결과 모름',
    silence: '응답 없음',
  },
});

/** The place that acts, or that is acted on. */
export function placeOf(action: LabAction): string | undefined {
  if ('client' in action) return action.client;
  if ('from' in action) return action.from;
  return 'node' in action ? action.node : undefined;
}

/** The action without its place. */
export function actionText(action: LabAction): string {
  const verb = verbs()[action.kind];
  switch (action.kind) {
    case 'write':
    case 'damage':
      return `${verb}: ${listOf([action.value])}`;
    case 'cut':
    case 'mend':
      return `${verb} ${action.isOneWay ? '→' : '⇄'} ${nameOf(action.to)}`;
    case 'slow':
      return `${verb} +${action.ms} ms`;
    case 'skew':
      return `${verb} ${skewText(action)}`;
    case 'quorum':
      return `N ${action.n}, R ${action.r}, W ${action.w}`;
    default:
      return verb;
  }
}

export function settingsText({ strategy, settings }: LabSetup, quorum: LabQuorum | undefined): string {
  const rule = quorum
    ? actionText({ kind: 'quorum', ...quorum })
    : settings.ack && `${policies().usual}: ${policies()[settings.ack]}`;
  const strategies = [strategy, settings.switchesTo ?? []].flat().map((name) => say(strategyLabels[name]));
  return [strategies.join(' → '), rule].filter(Boolean).join(' · ');
}

/** The ack policy of a write, or the consistency of a read. Only a single leader offers that choice. */
export function policyText(setup: LabSetup, action: LabAction): string | undefined {
  if (setup.strategy !== 'single-leader' || !('client' in action)) return undefined;
  return policies()[action.kind === 'read' ? (action.consistency ?? 'linearizable') : ackOf(setup, action)!];
}

export function skewText({ ms, percent = 100 }: { ms: number; percent?: number }): string {
  if (ms === 0 && percent !== 100) return `${percent / 100}×`;
  return `${ms < 0 ? '−' : '+'}${Math.abs(ms) / 1_000} s${percent === 100 ? '' : `, ${percent / 100}×`}`;
}

export function answerText({ request, outcome, values }: LabClientResponse): string {
  if (outcome === 'ok') return `${outcomes()[request]}: ${listOf(values) || terms().nothing}`;
  return values.length > 0 ? `${outcomes()[outcome]}: ${listOf(values)}` : outcomes()[outcome];
}

/** A node that does not run plays no role. */
export function shownRole({ status, role }: NodeState) {
  return ({ up: role, down: 'off', paused: 'paused' } as const)[status];
}

export function roleText(state: NodeState): string {
  const role = shownRole(state);
  // A paused leader still believes that it leads.
  if (role === 'paused' && state.role === 'leader') return `${roleName(role)} ${roleSymbol(state.role)}`;
  return role === 'replica' || role === 'stand_in' || role === 'phone' ? terms()[role] : roleName(role);
}

/** A state as short statements. The statements that a change adds describe that change. */
export function factsOf(state: NodeState): string[] {
  const { epoch, log = [], documents, kept, sources, digests, odd } = state;
  const committed = log.findLast(({ isCommitted }) => isCommitted)?.index;
  return [
    roleText(state),
    epoch ? `${terms().epoch} ${epoch}` : '',
    log.length > 0 ? terms().log(log.at(-1)!.index, committed ?? 0) : '',
    ...documents.flatMap(({ id, values, graph, branches = [] }) => [
      `${nameOf(id)} = ${listOf(values) || terms().nothing}${values.length > 1 ? ` (${terms().conflict})` : ''}`,
      branches.length > 0 ? `${terms().branch}: ${listOf(branches)}` : '',
      graph ? terms().revisions(graph.length) : '',
    ]),
    kept.length > 0 ? `${terms().kept}: ${listOf(kept)}` : '',
    sources ? `${terms().sources}: ${listOf(sources) || terms().nothing}` : '',
    digests ? `${terms().digests}: ${digests.join(' ')}` : '',
    odd ? verdictText(odd) : '',
  ].filter(Boolean);
}

export function verdictText(odd: NonNullable<NodeState['odd']>): string {
  const copies = odd.map(({ document, node }) => `${nameOf(document)} (${node})`);
  return odd.length === 0 ? terms().equal : `${terms().odd}: ${copies.join(', ')}`;
}
