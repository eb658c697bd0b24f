/** What a person must know about an open text: it is read-only, in the trash, not saved, or has lines that two people changed. */

import { StorageFullError } from 'tercet/device';
import { ReadOnly } from '../notices.tsx';
import type { OpenText } from './open-text.ts';
import { type Trashable, trashNote } from './trash.ts';
import { words } from './words.ts';

interface TextNoticesProps {
  readonly open: OpenText<Trashable>;
  /** The reason why the person may not write. */
  readonly refusal: string | undefined;
}

export function TextNotices({ open: { text, document, error, change }, refusal }: TextNoticesProps) {
  if (refusal !== undefined) return <ReadOnly reason={refusal} />;
  const clashes = [...text.clashes].filter(
    ([, { sides }]) => new Set(sides.map((side) => side.replace(/\s/g, ''))).size > 1,
  );
  return (
    <>
      {document?.trashed && (
        <div class="notice">
          <p>{trashNote(document.trashed)}</p>
          <button type="button" class="main" onClick={() => change({ trashed: undefined })}>
            {words().putBack}
          </button>
        </div>
      )}
      {error && !(error instanceof StorageFullError) && (
        <p class="notice" role="alert">
          {words().unsaved} {error.message}
        </p>
      )}
      {clashes.length > 0 && (
        <div class="clash-notes">
          {clashes.map(([key, { sides }]) => (
            <div key={key} class="notice" role="status">
              <p>
                {words().clash}
                {sides.map((side) => (
                  <q key={side}>{side}</q>
                ))}
              </p>
              <button type="button" onClick={() => text.doc.getMap('clashes').delete(key)}>
                {words().checked}
              </button>
            </div>
          ))}
        </div>
      )}
    </>
  );
}
