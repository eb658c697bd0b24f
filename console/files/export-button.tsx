/** Downloads documents as a file, by the code of `tercet export`. */

import { useEffect, useRef, useState } from 'preact/hooks';
import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import type { ExportFormat } from '../../src/tools/files/export-documents.ts';
import { fieldsInList, listCompletions } from '../documents/completions.ts';
import { Field } from '../parts/field.tsx';
import { shownCount } from '../parts/figures.ts';
import { FormDialog } from '../parts/form-dialog.tsx';
import { postTo } from './posting.ts';
import { words } from './words.ts';

const extensions = { 'json-lines': 'jsonl', json: 'json', csv: 'csv' };
/** A browser begins to read the file some time after the click. */
const addressLifeMs = 60_000;

interface ExportProps {
  readonly db: string;
  /** That of the list. Undefined: the list has all documents. */
  readonly selector: JsonObject | undefined;
  /** Those that the person has named for the list. */
  readonly fields: readonly string[];
  readonly known: readonly string[];
}

export function ExportButton({ isDisabled, ...props }: ExportProps & { readonly isDisabled: boolean }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" disabled={isDisabled} onClick={() => setOpen(true)}>
        {words().export}
      </button>
      {isOpen && <ExportDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

function ExportDialog({ db, selector, fields, known, onClose }: ExportProps & { readonly onClose: () => void }) {
  const [typed, setTyped] = useState(fields.length === 0 ? '' : [...new Set(['_id', ...fields])].join(', '));
  const [count, setCount] = useState<number>();
  const chosen = fieldsInList(typed);
  const closing = useRef(new AbortController()).current;
  useEffect(() => () => closing.abort(), [closing]);
  const download = async (field: (name: string) => string) => {
    const { exportDocuments } = await import('../../src/tools/files/export-documents.ts');
    const format = field('format') as ExportFormat;
    const named = fieldsInList(field('fields'));
    const options = {
      format,
      selector: field('found') ? selector : undefined,
      fields: named.length > 0 ? named : undefined,
      withoutAttachments: field('withoutAttachments') !== '',
    };
    // A browser may move blobs to the disk, which it cannot do with texts.
    const parts: Blob[] = [];
    for await (const { text, documents } of exportDocuments(postTo(db, closing.signal), options)) {
      parts.push(new Blob([text]));
      setCount(documents);
    }
    const href = URL.createObjectURL(new Blob(parts));
    Object.assign(document.createElement('a'), { href, download: `${db}.${extensions[format]}` }).click();
    setTimeout(() => URL.revokeObjectURL(href), addressLifeMs);
  };
  return (
    <FormDialog title={words().export} verb={words().download} onSubmit={download} onClose={onClose}>
      <fieldset class="options">
        <legend>{words().options.format}</legend>
        {Object.entries(words().exportFormats).map(([format, [title, about]], at) => (
          <label key={format}>
            <input type="radio" name="format" value={format} defaultChecked={at === 0} />
            {title}
            <small>{about}</small>
          </label>
        ))}
      </fieldset>
      {selector && (
        <label class="check">
          <input type="checkbox" name="found" defaultChecked />
          <span>
            <b>{words().onlyFound}</b> <code>{stringifyLosslessJson(selector)}</code>
          </span>
        </label>
      )}
      <Field
        label={words().options.fields}
        name="fields"
        class="mono"
        value={typed}
        suggestions={listCompletions(typed, ['_id', ...known])}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
      {chosen.includes('_id') && !chosen.includes('_rev') && <small>{words().revisionHint}</small>}
      <label class="check">
        <input type="checkbox" name="withoutAttachments" /> {words().options.withoutAttachments}
      </label>
      {count !== undefined && <p class="quiet">{words().exported(shownCount(count))}</p>}
    </FormDialog>
  );
}
