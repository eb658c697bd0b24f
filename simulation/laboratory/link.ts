/**
 * A whole run as the fragment of a URL. Each `do` is an action: its time, its kind and its members, with commas between them.
 *
 *     #lab?scenario=leader-dies&seed=22&do=1200000,kill,n2&do=1500000,write,minsu,n1,Busan&at=1926000&fingerprint=…
 */

import { firstScenario } from './catalog.ts';
import { checkAmong, checkWhole, invalid, limits } from './limits.ts';
import type { LabAction, LabRunChoices, TimedAction } from './setup.ts';

export interface LabRunLink extends LabRunChoices {
  readonly scenario: string;
  /** The index among the stories of the scenario. */
  readonly story: number;
  /** The moment to show. */
  readonly at?: number;
  /** Another release may run the same seed differently. The fingerprint reveals that. */
  readonly fingerprint?: string;
}

/** The members of each action in their order. Those with a question mark may be empty. */
const members: Readonly<Record<LabAction['kind'], readonly string[]>> = {
  write: ['client', 'node', 'value', 'document?', 'ack?', 'line?'],
  read: ['client', 'node', 'document?', 'consistency?'],
  kill: ['node'],
  restart: ['node'],
  pause: ['node'],
  resume: ['node'],
  promote: ['node'],
  switch: ['node'],
  damage: ['node', 'value'],
  check: ['node'],
  repair: ['node'],
  isolate: ['node'],
  rejoin: ['node'],
  cut: ['from', 'to', 'isOneWay?'],
  mend: ['from', 'to', 'isOneWay?'],
  slow: ['node', 'ms'],
  skew: ['node', 'ms', 'percent?'],
  quorum: ['n', 'r', 'w'],
  begin: [],
  heal: [],
  leave: [],
};
const numbers = ['line', 'ms', 'percent', 'n', 'r', 'w'];

export function renderLink({ actions, at, fingerprint, scenario, seed, story, until }: LabRunLink): string {
  const query = new URLSearchParams({ scenario });
  if (story > 0) query.set('story', `${story}`);
  query.set('seed', `${seed}`);
  for (const action of actions) query.append('do', renderAction(action));
  if (until !== undefined) query.set('until', `${until}`);
  if (at !== undefined) query.set('at', `${Math.round(at)}`);
  if (fingerprint !== undefined) query.set('fingerprint', fingerprint);
  return `lab?${query.toString().replaceAll('%2C', ',')}`;
}

/** Takes a URL or its fragment, and checks its form. Playing checks whether the actions fit the story. */
export function parseLink(url: string): LabRunLink {
  checkWhole('link length', url.length, 0, limits.linkLength);
  const fragment = url.slice(url.indexOf('#') + 1).trim();
  const query = new URLSearchParams(fragment.replace(/^[^?=]*\?/, ''));
  const whole = (name: string) => wholeOf(name, query.get(name)!, 0);
  const fingerprint = query.get('fingerprint');
  if (fingerprint !== null && !/^[0-9a-f]{1,32}$/.test(fingerprint))
    throw invalid('fingerprint', fingerprint, { en: 'hexadecimal digits', ko: '16진수' });
  checkWhole('number of actions', query.getAll('do').length, 0, limits.actions);
  return {
    scenario: query.get('scenario') ?? firstScenario,
    story: query.has('story') ? whole('story') : 0,
    seed: query.has('seed') ? whole('seed') : 1,
    actions: query.getAll('do').map(parseAction),
    ...(query.has('until') && { until: whole('until') }),
    ...(query.has('at') && { at: whole('at') }),
    ...(fingerprint !== null && { fingerprint }),
  };
}

/** Commas in a text get an escape of their own, because programs that pass links on treat `,` and `%2C` alike. */
function renderAction({ action, at }: TimedAction): string {
  const given = new Map(Object.entries(action));
  const texts = members[action.kind].map((member) =>
    `${given.get(member.replace('?', '')) ?? ''}`.replaceAll('_', '_u').replaceAll(',', '_c'),
  );
  return [at, action.kind, ...texts].join(',').replace(/,+$/, '');
}

function parseAction(text: string): TimedAction {
  const [at = '', named, ...texts] = text.split(',');
  const kind = checkAmong('do', named, Object.keys(members) as LabAction['kind'][]);
  const isWhole = members[kind].every((member, index) => member.endsWith('?') || texts[index]);
  if (!isWhole || texts.length > members[kind].length) {
    const form = ['at', kind, ...members[kind]].join(',');
    throw invalid('do', text, { en: form, ko: form });
  }
  const given = texts.flatMap((one, index) => {
    const name = members[kind][index]!.replace('?', '');
    return one === '' ? [] : [[name, memberOf(name, one)]];
  });
  return { at: wholeOf('at', at, 0), action: { kind, ...Object.fromEntries(given) } };
}

function memberOf(name: string, text: string): string | number | boolean {
  if (name === 'isOneWay') return checkAmong(name, text, ['true', 'false']) === 'true';
  if (numbers.includes(name)) return wholeOf(name, text, -limits.skewMs);
  return text.replaceAll('_c', ',').replaceAll('_u', '_');
}

function wholeOf(name: string, text: string, least: number): number {
  if (!/^-?\d+$/.test(text)) throw invalid(name, text, { en: 'a whole number', ko: '정수' });
  return checkWhole(name, Number(text), least, Number.MAX_SAFE_INTEGER);
}
