import './settings.css';
import { useEffect, useState } from 'preact/hooks';
import { useIsAdminOf } from '../access/own-right.ts';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { isAdmin } from '../api/session.ts';
import { useAnswer } from '../parts/answers.ts';
import { Field } from '../parts/field.tsx';
import { FormButton } from '../parts/form-dialog.tsx';
import { Loading, refreshMs } from '../parts/listing.tsx';
import { Problem } from '../parts/problem.tsx';
import { go, linkTo } from '../shell/place.ts';
import { type Settings, SettingsForm } from './settings-form.tsx';
import { StrategyCard, type Switches } from './strategy-card.tsx';
import { words } from './words.ts';

async function readSettings(db: string, signal: AbortSignal): Promise<Settings & Switches> {
  const [settings, limit] = await Promise.all([
    ask<Settings & Switches>(pathOf(db, '_replication'), { signal }),
    ask<number>(pathOf(db, '_revs_limit'), { signal }),
  ]);
  return { ...settings, _revs_limit: limit };
}

export function SettingsPage({ db }: { readonly db: string }) {
  const [isSwitching, setSwitching] = useState(false);
  const answer = useAnswer((signal) => readSettings(db, signal), [], isSwitching ? 500 : refreshMs);
  const mayChange = useIsAdminOf(db);
  const { value: stored } = answer;
  useEffect(() => setSwitching(stored?.switch !== undefined), [stored]);
  return (
    <>
      <Problem of={answer} />
      {stored === undefined && answer.isLoading && <Loading />}
      {stored && !db.startsWith('_') && <StrategyCard db={db} stored={stored} onChange={answer.reload} />}
      {stored && (
        <SettingsForm key={stored.strategy} db={db} stored={stored} mayChange={mayChange} onSaved={answer.reload} />
      )}
      {stored && mayChange && <Compaction db={db} />}
      {isAdmin.value && !db.startsWith('_') && <Deletion db={db} />}
    </>
  );
}

function Compaction({ db }: { readonly db: string }) {
  const [outcome, setOutcome] = useState<{ reason?: string }>();
  const compact = async () => setOutcome(await ask<{ reason?: string }>(pathOf(db, '_compact'), { method: 'POST' }));
  return (
    <section class="card">
      <h2>{words().disk}</h2>
      <div class="heading">
        <p role="status">{outcome ? (outcome.reason ?? words().compactBegun) : words().compactAbout}</p>
        <FormButton title={words().compact} verb={words().compact} isDangerous onSubmit={compact}>
          <p>{words().compacting}</p>
        </FormButton>
      </div>
    </section>
  );
}

function Deletion({ db }: { readonly db: string }) {
  const remove = async (field: (name: string) => string) => {
    if (field('db').trim() !== db) throw new Error(words().otherName);
    await ask(pathOf(db), { method: 'DELETE' });
    go(linkTo('databases'));
  };
  return (
    <section class="card">
      <h2>{words().deletion}</h2>
      <div class="heading">
        <p>{words().deleting}</p>
        <FormButton
          title={words().deleteNamed(db)}
          label={words().delete}
          verb={words().delete}
          look="danger"
          isDangerous
          onSubmit={remove}
        >
          <p>{words().deleting}</p>
          <Field label={words().repeat} name="db" required />
        </FormButton>
      </div>
    </section>
  );
}
