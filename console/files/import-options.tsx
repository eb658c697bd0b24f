/** The options that settle what the content of a file does not tell, and the way from a remark to its option. */

import type { ImportExportOptionName, ImportFileOptions } from '../../src/tools/files/rows.ts';
import { fieldsInList } from '../documents/completions.ts';
import { Field, submitted } from '../parts/field.tsx';
import type { ImportOptions } from './imports.ts';
import { words } from './words.ts';

const formId = 'import-options';
const encodings = ['utf-8', 'utf-16le', 'cp949', 'windows-1252', 'shift_jis', 'gb18030', 'big5'];

function optionsIn(field: (name: string) => string): ImportOptions {
  const text = (name: string) => field(name).trim() || undefined;
  const list = (name: string) => (text(name) === undefined ? undefined : fieldsInList(field(name)));
  return {
    format: text('format') as ImportOptions['format'],
    encoding: text('encoding'),
    id: text('id'),
    list: text('list'),
    delimiter: field('delimiter') || undefined,
    decimal: text('decimal') as ImportOptions['decimal'],
    header: Number(field('header')) || undefined,
    columns: list('columns'),
    text: list('text'),
    shortRows: field('shortRows') !== '',
    withoutAttachments: field('withoutAttachments') !== '',
    update: field('update') === 'update',
    overwrite: field('update') === 'overwrite',
    removeMissing: field('update') === 'update' && field('removeMissing') !== '',
  };
}

interface OptionsFormProps {
  readonly options: ImportOptions;
  /** The fields of the first documents. */
  readonly fields: readonly string[];
  /** Undefined while the file cannot be read. */
  readonly isTable: boolean | undefined;
  readonly isDisabled: boolean;
  readonly onChange: (options: ImportOptions) => void;
}

export function OptionsForm({ options, fields, isTable, isDisabled, onChange }: OptionsFormProps) {
  const labels = words().options;
  const typed = (name: keyof ImportFileOptions) => ({
    name,
    label: labels[name],
    defaultValue: [options[name] ?? []].flat().join(', '),
  });
  const choice = (name: 'format' | 'delimiter' | 'decimal', values: readonly string[]) => (
    <label>
      {labels[name]}
      <select name={name} value={options[name] ?? ''}>
        {['', ...values].map((value) => (
          <option key={value} value={value}>
            {{ '': words().byContent, '\t': words().tab }[value] ?? value}
          </option>
        ))}
      </select>
    </label>
  );
  const check = (name: 'shortRows' | 'withoutAttachments' | 'removeMissing') => (
    <label class="check">
      <input type="checkbox" name={name} checked={options[name] ?? false} /> {labels[name]}
    </label>
  );
  const existing = options.update ? 'update' : options.overwrite ? 'overwrite' : 'keep';
  const change = (event: Event) => onChange(optionsIn(submitted(event)));
  return (
    <form id={formId} onChange={change} onSubmit={change}>
      <fieldset class="options" disabled={isDisabled}>
        <legend>{labels.update}</legend>
        {Object.entries(words().existing).map(([value, [title, about]]) => (
          <label key={value}>
            <input type="radio" name="update" value={value} checked={value === existing} />
            {title}
            <small>{about}</small>
          </label>
        ))}
      </fieldset>
      <details>
        <summary>{words().optionsTitle}</summary>
        <fieldset class="columns" disabled={isDisabled}>
          <Field {...typed('id')} suggestions={fields} />
          {choice('format', ['json', 'csv'])}
          <Field {...typed('encoding')} suggestions={encodings} placeholder={words().byContent} />
          <div class="contents" hidden={isTable === true}>
            <Field {...typed('list')} suggestions={fields} />
          </div>
          <div class="contents" hidden={isTable === false}>
            {choice('delimiter', [',', ';', '\t', '|'])}
            {choice('decimal', ['.', ','])}
            <Field {...typed('header')} type="number" min={1} placeholder={words().byContent} />
            <Field {...typed('columns')} placeholder={words().byContent} />
            <Field {...typed('text')} suggestions={fields} />
            {check('shortRows')}
          </div>
          {options.update && check('removeMissing')}
          {check('withoutAttachments')}
        </fieldset>
        <small>{words().ids}</small>
      </details>
    </form>
  );
}

export function OptionButton({ option }: { readonly option: ImportExportOptionName | undefined }) {
  if (option === undefined) return null;
  const show = () => {
    const field = document.querySelector<HTMLElement>(
      `#${formId} [name="${option}"]:is(:checked, :not([type=radio]))`,
    )!;
    field.closest('details')?.setAttribute('open', '');
    field.focus();
  };
  return (
    <button type="button" onClick={show}>
      {words().options[option]}…
    </button>
  );
}
