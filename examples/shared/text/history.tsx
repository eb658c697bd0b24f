/** Who wrote and deleted what: any two versions compared, and a way back. The history is in the text, so it works offline. */

import { useMemo, useState } from 'preact/hooks';
import type { Change, Version } from 'tercet/text';
import { language } from '../language.ts';
import { LongList } from '../long-list.tsx';
import type { OpenText } from './open-text.ts';
import { words } from './words.ts';

interface HistoryProps {
  readonly open: Pick<OpenText, 'text'>;
  readonly isReadOnly: boolean;
  readonly onRestored: () => void;
}

export function History({ open, isReadOnly, onRestored }: HistoryProps) {
  const { text } = open;
  const versions = useMemo(() => text.versions().map((each, at) => ({ ...each, number: at + 1 })), [open]);
  const [chosen, choose] = useState<number>();
  const [other, compareWith] = useState<number>();
  const version = chosen ?? versions.length;
  const since = Math.min(other ?? version, version - 1);
  if (versions.length === 0) return <p class="quiet">{words().noVersions}</p>;
  const restore = () => {
    text.restore(version);
    onRestored();
  };
  return (
    <div class="history">
      <section aria-label={words().versions}>
        <LongList items={versions.toReversed()}>
          {(each) => (
            <li key={each.number}>
              <button
                type="button"
                class="plain"
                aria-pressed={each.number === version}
                onClick={() => choose(each.number)}
              >
                <strong>{timeOf(each.timeMs)}</strong>
                <small>{peopleOf(each)}</small>
              </button>
            </li>
          )}
        </LongList>
      </section>
      <div>
        <div class="row">
          <label>
            {words().compare}
            <select value={since} onChange={({ currentTarget }) => compareWith(Number(currentTarget.value))}>
              <option value={0}>{words().beginning}</option>
              {versions.slice(0, version - 1).map(({ number, timeMs, by }) => (
                <option key={number} value={number}>
                  {timeOf(timeMs)} {by.join(', ')}
                </option>
              ))}
            </select>
          </label>
          {!isReadOnly && version < versions.length && (
            <button type="button" class="main" onClick={restore}>
              {words().restore}
            </button>
          )}
        </div>
        <p class="difference">{text.changes({ since, version }).map(renderChange)}</p>
      </div>
    </div>
  );
}

function renderChange({ text, change, by }: Change) {
  if (change === undefined) return text;
  const Tag = change === 'added' ? 'ins' : 'del';
  const shown = text.trimEnd();
  return (
    <>
      {shown && (
        <Tag>
          {shown}
          {by && <small>{words()[change](by)}</small>}
        </Tag>
      )}
      {text.slice(shown.length)}
    </>
  );
}

function peopleOf({ by, restoresMs }: Version): string {
  const people = by.join(', ') || words().somebody;
  return restoresMs === undefined ? people : words().restored(people, timeOf(restoresMs));
}

function timeOf(timeMs: number | undefined): string {
  if (timeMs === undefined) return words().latest;
  return new Date(timeMs).toLocaleString(language.value, { dateStyle: 'medium', timeStyle: 'short' });
}
