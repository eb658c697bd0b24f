/** One conflict. Its sides stay on the page after a decision, so that the person can undo it or choose again. */

import './conflict.css';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { hasStatus } from '../api/requests.ts';
import type { Address } from '../documents/stored.ts';
import { useAction, useAnswer } from '../parts/answers.ts';
import { Loading } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { linkBack, linkTo } from '../shell/place.ts';
import { type Decision, readConflict, resolveConflict } from './conflict.ts';
import { HandMerge } from './hand-merge.tsx';
import { Sides } from './sides.tsx';
import { words } from './words.ts';

interface Outcome {
  readonly kind: 'settled' | 'undone';
  readonly rev: string;
  readonly kept: string | undefined;
}

export function ConflictPage({ db, id }: Address) {
  const answer = useAnswer((signal) => readConflict({ db, id }, signal), []);
  const [outcome, setOutcome] = useState<Outcome | undefined>(undefined);
  const action = useAction();
  const conflict = answer.value;
  if (conflict === undefined) return answer.isLoading ? <Loading /> : <Problem of={answer} />;
  const winner = conflict.revisions[0]!;
  const decide = async (decision: Decision, kind: Outcome['kind'] = 'settled') => {
    try {
      const rev = await resolveConflict(conflict, decision, outcome ? [outcome.rev] : conflict.revisions);
      setOutcome({ kind, rev, kept: 'keep' in decision ? decision.keep : undefined });
    } catch (cause) {
      if (!hasStatus(cause, 409)) throw cause;
      setOutcome(undefined);
      answer.reload();
      throw new Error(words().changed, { cause });
    }
  };
  const undo = () => action.run(() => decide({ keep: winner }, 'undone'));
  return (
    <>
      <div class="heading">
        <h2>{id}</h2>
        <a href={linkTo('document', { db, id })}>{words().open}</a>
      </div>
      {conflict.revisions.length < 2 ? (
        <p class="note good">{words().noConflict}</p>
      ) : (
        <Sides
          conflict={conflict}
          current={outcome ? outcome.kept : winner}
          onKeep={(keep) => action.run(() => decide({ keep }))}
        />
      )}
      <Problem of={action} />
      {outcome && (
        <Decided
          key={outcome.rev}
          db={db}
          text={words()[outcome.kind]}
          onUndo={outcome.kept === winner ? undefined : undo}
        />
      )}
      <HandMerge conflict={conflict} onMerge={(text) => decide({ text })} />
    </>
  );
}

interface DecidedProps {
  readonly db: string;
  readonly text: string;
  readonly onUndo: (() => void) | undefined;
}

function Decided({ db, text, onUndo }: DecidedProps) {
  const note = useRef<HTMLParagraphElement>(null);
  useLayoutEffect(() => note.current?.focus(), []);
  return (
    <p class="note good heading" role="status" tabIndex={-1} ref={note}>
      <span>{text}</span>
      {onUndo && (
        <button type="button" onClick={onUndo}>
          {words().undo}
        </button>
      )}
      <a href={linkBack('conflicts', db)}>{words().others}</a>
    </p>
  );
}
