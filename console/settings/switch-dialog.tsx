/** Begins a switch to another strategy. Each choice shows its dry run first. */

import { useState } from 'preact/hooks';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { Strategy } from '../databases/database-table.tsx';
import type { Replication } from '../databases/infos.ts';
import { type Choice, choices, fittingChoice, StrategyChoice } from '../databases/strategy-choice.tsx';
import { useAnswer } from '../parts/answers.ts';
import { Field } from '../parts/field.tsx';
import { shownBytes, shownCount } from '../parts/figures.ts';
import { FormDialog } from '../parts/form-dialog.tsx';
import { Problem } from '../parts/problem.tsx';
import { words } from './switch-words.ts';

export interface Sentence {
  readonly code: string;
  readonly text: string;
}

interface DryRun {
  readonly to: Replication;
  readonly pause_ms_max: number;
  readonly copies: readonly {
    readonly node: string;
    readonly bytes: number;
    readonly free_bytes: number | null;
  }[];
  readonly drops: readonly string[];
  readonly promises: readonly Sentence[];
  readonly hindrances: readonly Sentence[];
}

interface SwitchDialogProps {
  readonly db: string;
  readonly present: Replication;
  readonly onBegun: () => void;
  readonly onClose: () => void;
}

export function SwitchDialog({ db, present, onBegun, onClose }: SwitchDialogProps) {
  const [picked, choose] = useState<Choice>(present.strategy === 'single-leader' ? 'keep' : 'majority');
  const hasFieldRules = present.fields !== undefined;
  const choice = fittingChoice(picked, hasFieldRules);
  const [typed, setTyped] = useState(String(present.n ?? ''));
  const { strategy } = choices[choice];
  const n = strategy === 'leaderless' && typed !== '' ? Number(typed) : undefined;
  const wanted = { ...choices[choice], n };
  const isSame = strategy === present.strategy && (n ?? present.n) === present.n;
  const path = pathOf(db, '_replication');
  const plan = useAnswer(
    async (signal) =>
      isSame
        ? undefined
        : ask<DryRun>(path, { method: 'PUT', isRead: true, body: { ...wanted, dry_run: true }, signal }),
    [wanted],
  );
  // A hindrance does not stop the request: its cause may have passed, and the leader checks again.
  const begin = async () => {
    if (isSame) throw new Error(words().same);
    if (plan.isLoading || plan.value === undefined) throw new Error(words().unchecked);
    await ask(path, { method: 'PUT', body: wanted });
    onBegun();
  };
  return (
    <FormDialog title={words().change} verb={words().begin} isWide onSubmit={begin} onClose={onClose}>
      <div class="switch-form">
        <div>
          <StrategyChoice choice={choice} hasFieldRules={hasFieldRules} onChoose={choose} />
          {strategy === 'leaderless' && (
            <Field
              label={words().replicas}
              type="number"
              min={1}
              placeholder={String(plan.value?.to.n ?? '')}
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          )}
        </div>
        <div aria-live="polite">
          {isSame ? (
            <p>{words().same}</p>
          ) : plan.isLoading ? (
            <p class="quiet">{words().checking}</p>
          ) : (
            <Problem of={plan} />
          )}
          {!plan.isLoading && plan.value && (
            <>
              <Strategy db={db} replication={plan.value.to} />
              <Consequences plan={plan.value} />
            </>
          )}
        </div>
      </div>
    </FormDialog>
  );
}

function Consequences({
  plan: { to, copies, drops, pause_ms_max: pauseMs, promises, hindrances: blockers },
}: {
  readonly plan: DryRun;
}) {
  const copying = copies.map(({ node, bytes, free_bytes: free }) =>
    words().copy(node, shownBytes(bytes), free === null ? undefined : shownBytes(free)),
  );
  const parts = [
    [
      words().blockers,
      blockers.length === 0 ? [words().noBlockers] : blockers.map(({ text }) => text),
      blockers.length > 0 ? 'note warn' : '',
    ],
    [
      words().copied,
      [
        ...(copying.length === 0 ? [words().nothingCopied] : copying),
        ...(drops.length === 0 ? [] : [words().drops(drops.join(', '))]),
        words().pause(shownCount(pauseMs)),
      ],
      '',
    ],
    [words().changes, promises.map(({ code, text }) => words().promises(to)[code] ?? text), ''],
  ] as const;
  return parts.map(([title, sentences, look]) => (
    <section key={title} class={look}>
      <h3>{title}</h3>
      <ul>
        {sentences.map((sentence) => (
          <li key={sentence}>{sentence}</li>
        ))}
      </ul>
    </section>
  ));
}
