/** Refuses choices that do not fit a setup or exceed a limit, before anything runs. */

import { checkAmong, checkWhole, invalid, limits } from '../limits.ts';
import type { LabAction, LabClientRequest, LabQuorum, LabRunChoices, LabSetup } from '../setup.ts';
import { namesOf } from './stage.ts';

export function checkChoices(setup: LabSetup, { actions, seed, until = 0 }: LabRunChoices): void {
  checkWhole('seed', seed, 0, Number.MAX_SAFE_INTEGER);
  checkWhole('until', until, 0, limits.time);
  checkWhole('number of actions', actions.length, 0, limits.actions);
  const documents = new Set(
    actions.flatMap(({ action }) => (action.kind === 'write' ? (action.document ?? setup.document) : [])),
  );
  checkWhole('number of documents', documents.size, 0, limits.documents);
  for (const { action, at } of actions) {
    checkWhole('at', at, 0, limits.time);
    checkAction(setup, action);
  }
}

export function checkQuorum(setup: LabSetup, { n, r, w }: LabQuorum): void {
  checkAmong('strategy', setup.strategy, ['leaderless']);
  checkWhole('N', n, 1, namesOf(setup, 'node').length);
  checkWhole('R', r, 1, n);
  checkWhole('W', w, 1, n);
}

function checkAction(setup: LabSetup, action: LabAction): void {
  const places = setup.places.map(({ name }) => name);
  if ('node' in action) {
    const concernsLines = ['isolate', 'rejoin', 'slow'].includes(action.kind);
    checkAmong('node', action.node, concernsLines ? places : namesOf(setup, 'node', 'phone'));
  }
  switch (action.kind) {
    case 'read':
    case 'write':
      return checkRequest(setup, action);
    case 'quorum':
      return checkQuorum(setup, action);
    case 'cut':
    case 'mend':
      checkAmong('from', action.from, places);
      checkAmong(
        'to',
        action.to,
        places.filter((name) => name !== action.from),
      );
      return;
    case 'slow':
      checkWhole('ms', action.ms, 0, limits.slowMs);
      return;
    case 'skew':
      checkWhole('ms', action.ms, -limits.skewMs, limits.skewMs);
      checkWhole('percent', action.percent ?? 100, limits.percentMin, limits.percentMax);
      return;
    case 'switch':
      checkAmong('switchesTo', setup.settings.switchesTo, ['single-leader']);
      return;
    case 'damage':
      checkText('value', action.value);
      return checkHasCheck(setup);
    case 'check':
    case 'repair':
      return checkHasCheck(setup);
    case 'promote':
      checkAmong('strategy', setup.strategy, ['single-leader']);
  }
}

function checkHasCheck({ settings }: LabSetup): void {
  checkAmong('hasCheck', `${settings.hasCheck === true}`, ['true']);
}

function checkRequest(setup: LabSetup, request: LabClientRequest): void {
  checkAmong('client', request.client, namesOf(setup, 'client', 'phone'));
  if (request.node !== request.client) checkAmong('node', request.node, namesOf(setup, 'node'));
  checkText('document', request.document ?? setup.document);
  if (request.kind === 'read') {
    checkAmong('consistency', request.consistency ?? 'eventual', ['eventual', 'session', 'linearizable']);
    return;
  }
  checkText('value', request.value);
  checkAmong('ack', request.ack ?? 'sync', ['async', 'semi-sync', 'sync']);
  checkWhole('line', request.line ?? 0, 0, limits.lines - 1);
}

/** A terminal would obey control characters, and a link cannot hold half of a character. */
function checkText(name: string, text: string | undefined = ''): void {
  if (text.length > 0 && text.length <= limits.valueLength && !/(?!\n)[\p{Cc}\p{Cs}]/u.test(text)) return;
  throw invalid(name, text, {
    en: `a text of 1 to ${limits.valueLength} printable characters`,
    ko: `제어 문자가 없는 1~${limits.valueLength}자의 글`,
  });
}
