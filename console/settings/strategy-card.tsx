/** The strategy of a database, the switch that is under way, and the outcome of the last one. */

import { useState } from 'preact/hooks';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { isAdmin } from '../api/session.ts';
import { Strategy } from '../databases/database-table.tsx';
import type { Replication } from '../databases/infos.ts';
import { words as names } from '../databases/words.ts';
import { useAction } from '../parts/answers.ts';
import { shownCount, shownTime } from '../parts/figures.ts';
import { Table } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { type Sentence, SwitchDialog } from './switch-dialog.tsx';
import { words } from './switch-words.ts';

type Words = ReturnType<typeof words>;

interface Switch {
  readonly state: keyof Words['states'];
  readonly to: Replication;
  readonly tries: number;
  readonly setback: string | null;
  readonly progress: number;
  readonly nodes: readonly {
    readonly node: string;
    readonly role: keyof Words['roles'];
    readonly changes_to_go: number | null;
  }[];
  readonly hindrances: readonly Sentence[];
}

export interface Switches {
  readonly switch?: Switch;
  readonly last_switch?: {
    readonly outcome: keyof Words['outcomes'];
    readonly from: Replication['strategy'];
    readonly to: Replication['strategy'];
    readonly reason: string | null;
    readonly ended_at: string;
  };
}

interface StrategyCardProps {
  readonly db: string;
  readonly stored: Replication & Switches;
  readonly onChange: () => void;
}

export function StrategyCard({ db, stored, onChange }: StrategyCardProps) {
  const { switch: running, last_switch: last, owners } = stored;
  const [isOpen, setOpen] = useState(false);
  const action = useAction();
  const cancel = () => ask(pathOf(db, '_replication'), { method: 'DELETE' }).finally(onChange);
  const { strategies } = names();
  return (
    <section class="card">
      <h2>{words().title}</h2>
      <div class="heading">
        <p class="facts">
          <Strategy db={db} replication={stored} />
          {owners && (
            <small>
              {words().owners}: {owners.join(', ')}
            </small>
          )}
        </p>
        {isAdmin.value && (
          <button
            type="button"
            aria-busy={action.isBusy}
            onClick={() => (running ? action.run(cancel) : setOpen(true))}
          >
            {running ? words().cancel : words().change}
          </button>
        )}
      </div>
      <div
        role="status"
        class={running || last ? `note ${running ? '' : last?.outcome === 'succeeded' ? 'good' : 'warn'}` : 'unseen'}
      >
        {running && `${words().switching(strategies[running.to.strategy])} ${words().states[running.state]}`}
        {!running && last && (
          <>
            {words().outcomes[last.outcome](strategies[last.from], strategies[last.to])} {last.reason}
            <small>{shownTime(last.ended_at)}</small>
          </>
        )}
      </div>
      <Problem of={action} />
      {running && <Progress running={running} />}
      {isOpen && <SwitchDialog db={db} present={stored} onBegun={onChange} onClose={() => setOpen(false)} />}
    </section>
  );
}

function Progress({
  running: { progress, nodes, hindrances: blockers, setback, tries },
}: {
  readonly running: Switch;
}) {
  // Every switch waits for busy nodes, so that is no warning.
  const waits = blockers.filter(({ code }) => code === 'busy');
  const warnings = [
    ...blockers.filter((each) => !waits.includes(each)).map(({ text }) => text),
    ...(setback === null ? [] : [`${words().setback(tries)} ${setback}`]),
  ];
  return (
    <>
      <progress aria-label={words().progress} max={100} value={progress} />
      {warnings.map((text) => (
        <p key={text} class="note warn" role="alert">
          {text}
        </p>
      ))}
      <Table rows={nodes} columns={[[words().node], [words().role], [words().toGo, 'number']]}>
        {({ node, role, changes_to_go: count }) => (
          <tr key={node}>
            <th scope="row">{node}</th>
            <td>{words().roles[role]}</td>
            <td class="number">{shownCount(count)}</td>
          </tr>
        )}
      </Table>
      <small lang="en">{waits.map(({ text }) => text).join(' ')}</small>
    </>
  );
}
