/** `npm run simulate -- --link URL`: the run of a link as text. */

import { renderLine } from '../trace.ts';
import { loadScenario } from './catalog.ts';
import type { LabEvent, NodeState } from './happening.ts';
import { checkWhole, invalid } from './limits.ts';
import { parseLink } from './link.ts';
import type { LabRun } from './run.ts';

/** @throws LaboratoryError */
export async function replay(url: string): Promise<{ readonly text: string; readonly differs: boolean }> {
  if (!/(^|#)lab(\?|$)|\bscenario=/.test(url))
    throw invalid('--link', url, {
      en: 'an address of the laboratory, in quotes',
      ko: '따옴표로 감싼 실험실 주소',
    });
  const link = parseLink(url);
  const { stories, title } = await loadScenario(link.scenario);
  const run = stories[checkWhole('story', link.story, 0, stories.length - 1)]!.play(link);
  const chapters = run.chapters.map(({ at, text, title }) => ({ at, line: `\n${title.en}\n${text.en}\n` }));
  const events = run.events.flatMap((happening) => {
    const [subject, what = '', detail] = wordsOf(happening, run);
    const { at } = happening;
    return subject === undefined ? [] : [{ at, line: renderLine({ at, subject, what, detail }) }];
  });
  const differs = link.fingerprint !== undefined && link.fingerprint !== run.fingerprint();
  const lines = [
    `${title.en}, seed ${link.seed}`,
    ...[...chapters, ...events].sort((left, right) => left.at - right.at).map(({ line }) => line),
    `\n${run.events.length} events, fingerprint ${run.fingerprint()}`,
    ...(differs
      ? [`The link has the fingerprint ${link.fingerprint}: it was edited, or another release made it.`]
      : []),
  ];
  return { text: `${lines.join('\n')}\n`, differs };
}

/** Subject, verb and detail. Empty for heartbeats and other happenings that would bury the story. */
function wordsOf(happening: LabEvent, run: LabRun): readonly string[] {
  switch (happening.kind) {
    case 'acted': {
      const { kind, ...members } = happening.action;
      return [happening.by, kind, JSON.stringify(members)];
    }
    case 'sent': {
      const { kind, topic, values } = happening.message;
      return topic === 'routine' ? [] : [happening.from, `sent to ${happening.to}`, `${kind} ${listOf(values)}`];
    }
    case 'lost': {
      const [from, what, detail] = wordsOf(run.events[happening.sent]!, run);
      return from === undefined ? [] : [from, `lost (${happening.reason})`, `${what}: ${detail}`];
    }
    case 'changed':
      return [happening.node, 'changed', renderState(happening.state)];
    case 'answered': {
      const { copies, outcome, request, values } = happening.answer;
      return [happening.client, `${request} ${outcome}`, `${listOf(values)} ${copies.join(' ')}`];
    }
    default:
      return [];
  }
}

function renderState({ documents, epoch, kept, log = [], role, status }: NodeState): string {
  return [
    status === 'up' ? role : status,
    epoch !== undefined && `epoch ${epoch}`,
    log.length > 0 && `log ${log.at(-1)!.index}, ${log.filter((cell) => !cell.isCommitted).length} uncommitted`,
    ...documents.flatMap(({ branches = [], id, values }) => [
      `${id} ${listOf(values)}`,
      branches.length > 0 && `branches ${listOf(branches)}`,
    ]),
    kept.length > 0 && `keeps ${listOf(kept)}`,
  ]
    .filter(Boolean)
    .join(' · ');
}

function listOf(values: readonly string[]): string {
  return values.map((value) => JSON.stringify(value)).join(' ');
}
