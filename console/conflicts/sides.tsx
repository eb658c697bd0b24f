/** The base and the sides next to each other, each with the fields in which the sides differ. */

import { RevisionName, shownAuthor } from '../documents/revision-name.tsx';
import { ChangedFields } from '../json/changed-fields.tsx';
import type { Conflict } from './conflict.ts';
import { words } from './words.ts';

interface SidesProps {
  readonly conflict: Conflict;
  /** The side whose content readers get. */
  readonly current: string | undefined;
  readonly onKeep: (rev: string) => void;
}

export function Sides({ conflict, current, onKeep }: SidesProps) {
  const { base, sides, differences, hasTallies, mergeRefused, revisions } = conflict;
  return (
    <>
      {base === undefined && <p class="note">{words().noBase}</p>}
      {revisions.length > sides.length && <p class="note warn">{words().hidden(revisions.length - sides.length)}</p>}
      {mergeRefused !== undefined && <p class="note warn">{words().mergeRefused(mergeRefused)}</p>}
      {hasTallies && <p class="note warn">{words().tallies}</p>}
      <div class="sides">
        {base && (
          <section class="card base" aria-label={words().base}>
            <header>
              <h3>
                {words().base} <RevisionName rev={base.rev} />
              </h3>
              <small>{words().baseIs}</small>
            </header>
            <ChangedFields fields={differences.map(({ path, before }) => ({ path, before, after: before }))} />
          </section>
        )}
        {sides.map((side, at) => (
          <section key={side.rev} class="card" aria-label={words().side(at + 1)}>
            <header>
              <h3>
                {words().side(at + 1)} <RevisionName rev={side.rev} />{' '}
                {side.rev === current && <span class="badge good">{words().wins}</span>}
              </h3>
              <small>{shownAuthor(side)}</small>
            </header>
            <ChangedFields fields={differences.map((field) => ({ ...field, after: field.values[at]! }))} />
            <button type="button" class="main" onClick={(event) => event.detail > 1 || onKeep(side.rev)}>
              {words().keep(at + 1)}
            </button>
          </section>
        ))}
      </div>
    </>
  );
}
