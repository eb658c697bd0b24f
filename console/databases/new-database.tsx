import { useState } from 'preact/hooks';
import { pathOf } from '../api/paths.ts';
import { ask } from '../api/requests.ts';
import { Field } from '../parts/field.tsx';
import { FormButton } from '../parts/form-dialog.tsx';
import { go, linkTo } from '../shell/place.ts';
import { type FieldRuleRow, FieldRuleRows, fieldRulesOfRows } from './field-rules.tsx';
import { type Choice, choices, fittingChoice, StrategyChoice } from './strategy-choice.tsx';
import { words } from './words.ts';

export function NewDatabase() {
  const [picked, choose] = useState<Choice>('majority');
  const [rows, setRows] = useState<readonly FieldRuleRow[]>([]);
  const hasFieldRules = rows.length > 0;
  const choice = fittingChoice(picked, hasFieldRules);
  const create = async (field: (name: string) => string) => {
    const db = field('db').trim();
    // With an underscore, the request could reach an endpoint.
    if (!/^[a-z]/.test(db)) throw new Error(words().rule);
    await ask(pathOf(db), {
      method: 'PUT',
      body: { replication: { ...choices[choice], fields: fieldRulesOfRows(rows) } },
    });
    go(linkTo('documents', { db }));
  };
  return (
    <FormButton title={words().add} verb={words().create} look="main" onSubmit={create}>
      <Field label={words().name} name="db" required />
      <StrategyChoice choice={choice} hasFieldRules={hasFieldRules} onChoose={choose} />
      <FieldRuleRows rows={rows} onChange={setRows} />
    </FormButton>
  );
}
