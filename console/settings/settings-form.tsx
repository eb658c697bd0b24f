/** The settings that change at once. Only those that the person has touched are sent, so the changes of others stay. */

import { useState } from 'preact/hooks';
import type { LeaderlessPreset, LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import { doReadWriteQuorumsOverlap, leaderlessPresets } from '../../src/core/leaderless/presets.ts';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { type FieldRuleRow, FieldRuleRows, fieldRulesOfRows } from '../databases/field-rules.tsx';
import type { Replication } from '../databases/infos.ts';
import { mergesByField, Risk, riskOf } from '../databases/strategy-choice.tsx';
import { useAction } from '../parts/answers.ts';
import { Field } from '../parts/field.tsx';
import { Problem } from '../parts/problem.tsx';
import { exactSpan } from '../parts/spans.ts';
import { words } from './words.ts';

type Name = keyof ReturnType<typeof words>['titles'];
type Value = string | number | boolean;
type Values = { readonly [name in Name]?: Value | undefined };
type Typed = Values & { readonly rows?: readonly FieldRuleRow[] };
export type Settings = Replication & Values;

/** The values to choose from, or the kind of what a person types. */
type Offer = readonly Value[] | 'count' | 'time' | 'followers';

const resolvers = {
  'single-leader': ['keep', 'merge', 'text', 'last-write-wins'],
  'multi-leader': ['keep', 'merge', 'text', 'last-write-wins'],
  leaderless: ['siblings', 'merge', 'last-write-wins'],
};

function resolversFor({ strategy }: Settings, hasFieldRules: boolean): readonly string[] {
  return hasFieldRules ? resolvers[strategy].filter(mergesByField) : resolvers[strategy];
}

function offersFor({ strategy, ack, n = 1 }: Settings, resolver: Offer): { readonly [name in Name]?: Offer } {
  const upToN = (first: number) => Array.from({ length: n + 1 - first }, (_, at) => first + at);
  switch (strategy) {
    case 'single-leader':
      return {
        ack: ['semi-sync', 'sync', 'async'],
        ...(ack === 'semi-sync' && { followers: 'followers' }),
        on_timeout: ['fail', 'degrade', 'block'],
        ack_timeout_ms: 'time',
        resolver,
      };
    case 'multi-leader':
      return { resolver };
    case 'leaderless':
      return {
        w: upToN(1),
        r: upToN(1),
        pw: upToN(0),
        pr: upToN(0),
        preset: Object.keys(leaderlessPresets),
        resolver,
        quorum: ['sloppy', 'strict'],
        read_repair: ['async', 'blocking', 'off'],
        hints: [true, false],
        anti_entropy: [true, false],
        write_timeout_ms: 'time',
        read_timeout_ms: 'time',
        hint_window_ms: 'time',
        tombstone_horizon_ms: 'time',
      };
  }
}

/** A preset sets several values, and the form shows them before they are saved. */
function withPreset(name: Name, value: Value): Values {
  if (name !== 'preset') return { [name]: value };
  const { readRepair, antiEntropy, ...others } = leaderlessPresets[value as LeaderlessPreset];
  return { preset: value, read_repair: readRepair, anti_entropy: antiEntropy, ...others };
}

interface SettingsFormProps {
  readonly db: string;
  readonly stored: Settings;
  readonly mayChange: boolean;
  readonly onSaved: () => void;
}

export function SettingsForm({ db, stored, mayChange, onSaved }: SettingsFormProps) {
  const [typed, setTyped] = useState<Typed>({});
  const [saved, setSaved] = useState<{ over: Settings; values: Typed; warning: string | undefined }>();
  const action = useAction();
  // The saved values stand until the page has read the settings again.
  const { rows = Object.entries(stored.fields ?? {}), ...values } = {
    followers: 'majority',
    resolver: 'keep',
    ...stored,
    ...(saved?.over === stored && saved.values),
    ...typed,
  } as Settings & Typed;
  const offeredResolvers = resolversFor(stored, rows.length > 0);
  const resolver = offeredResolvers.find((each) => each === values.resolver) ?? offeredResolvers[0]!;
  const shown = { ...values, resolver };
  const offers = { ...offersFor(shown, offeredResolvers), _revs_limit: 'count' } as const;
  const isResolverSent = typed.resolver !== undefined || (typed.rows !== undefined && resolver !== values.resolver);
  const save = async () => {
    const { _revs_limit: limit, ...touched } = typed;
    const body = {
      ...Object.fromEntries(Object.entries(touched).filter(([name]) => name in offers)),
      ...(isResolverSent && { resolver }),
      ...(typed.rows && { fields: fieldRulesOfRows(typed.rows) }),
    };
    if (Object.keys(body).length > 0) await ask(pathOf(db, '_replication'), { method: 'PUT', body });
    const told =
      limit === undefined
        ? {}
        : await ask<{ reason?: string }>(pathOf(db, '_revs_limit'), { method: 'PUT', body: Number(limit) });
    setSaved({ over: stored, values: typed, warning: told.reason });
    setTyped((latest) => (latest === typed ? {} : latest));
  };
  const submit = (event: Event) => {
    event.preventDefault();
    void action.run(() => save().finally(onSaved));
  };
  const isNewRule = isResolverSent && resolver !== stored.resolver && !['keep', 'siblings'].includes(resolver);
  return (
    <form class="card" onSubmit={submit}>
      <h2>{words().title}</h2>
      <fieldset class="columns" disabled={!mayChange}>
        {(Object.entries(offers) as [Name, Offer][]).map(([name, offer]) => (
          <Setting
            key={name}
            name={name}
            offer={offer}
            value={shown[name]!}
            onChange={(value) => setTyped({ ...typed, ...withPreset(name, value) })}
          />
        ))}
      </fieldset>
      <FieldRuleRows rows={rows} onChange={mayChange ? (rows) => setTyped({ ...typed, rows }) : undefined} />
      <Risk resolver={shown.resolver}>{shown.n === undefined ? riskOf(shown) : replicasRisk(shown)}</Risk>
      {isNewRule && (
        <p class="note warn" role="alert">
          {words().resolvesOpenConflicts}
        </p>
      )}
      <Problem of={action} />
      {mayChange ? (
        <div class="facts">
          <button type="submit" class="main" aria-busy={action.isBusy}>
            {words().save}
          </button>
          <p role="status">
            {saved && Object.keys(typed).length === 0 && (
              <>
                <span class="badge good">{words().saved}</span> {saved.warning}
              </>
            )}
          </p>
        </div>
      ) : (
        <p class="quiet">{words().onlyAdmins}</p>
      )}
    </form>
  );
}

function replicasRisk(settings: Settings): string {
  const reads = doReadWriteQuorumsOverlap(settings as unknown as LeaderlessSettings) ? words().meets : words().misses;
  return `${words().replicasRisk(settings.w!)} ${reads}`;
}

interface SettingProps {
  readonly name: Name;
  readonly offer: Offer;
  readonly value: Value;
  readonly onChange: (value: Value) => void;
}

function Setting({ name, offer, value, onChange }: SettingProps) {
  const label = words().titles[name];
  const titles = name === 'read_repair' ? words().repairs : words().values;
  return (
    <div class="explained">
      {typeof offer === 'string' ? (
        <Field
          label={label}
          required
          {...(offer === 'followers' ? { suggestions: ['majority', '1', '2'] } : { type: 'number', min: 1 })}
          value={String(value)}
          onInput={(event) => onChange(event.currentTarget.value)}
        />
      ) : (
        <label>
          {label}
          <select value={String(value)} onChange={(event) => onChange(offer[event.currentTarget.selectedIndex]!)}>
            {offer.map(String).map((each) => (
              <option key={each} value={each}>
                {titles[each] ?? each}
              </option>
            ))}
          </select>
        </label>
      )}
      <small>
        <code>{name}</code> {offer === 'time' && `· ${exactSpan(Number(value))}`}
      </small>
    </div>
  );
}
