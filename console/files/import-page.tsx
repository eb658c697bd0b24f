import './files.css';
import { useRef } from 'preact/hooks';
import { parseFieldPath, valueAtFieldPath } from '../../src/core/document/json/field-paths.ts';
import { ImportExportError, type ImportRowDiagnostic } from '../../src/tools/files/rows.ts';
import { fieldsOf } from '../documents/columns.ts';
import { words as documentWords } from '../documents/words.ts';
import { useAnswer } from '../parts/answers.ts';
import { shownBytes, shownCount } from '../parts/figures.ts';
import { Listing, Loading, pageAmong, Table } from '../parts/listing.tsx';
import { ValueCell } from '../parts/value-cell.tsx';
import { amendPlace, linkTo } from '../shell/place.ts';
import { OptionButton, OptionsForm } from './import-options.tsx';
import { type Preview, previewOf, remarksMax, startImport, stopImport } from './importing.ts';
import { chooseFile, type Import, type ImportRun, importOf, isRunning, type ShownWrite } from './imports.ts';
import { words } from './words.ts';

export function ImportPage({ db }: { readonly db: string }) {
  const present = importOf(db).value;
  const input = useRef<HTMLInputElement>(null);
  const choose = (files: FileList | null | undefined) => {
    if (files?.[0]) chooseFile(db, files[0]);
    // A browser tells of the same file again only after this.
    input.current!.value = '';
  };
  const drop = (event: DragEvent) => {
    event.preventDefault();
    choose(event.dataTransfer?.files);
  };
  return (
    <section class="import" aria-label={words().importing} onDragOver={(event) => event.preventDefault()} onDrop={drop}>
      <div class="card">
        <div class="heading">
          <h2>{present ? present.file.name : words().importing}</h2>
          <button
            type="button"
            class={present ? '' : 'main'}
            disabled={isRunning(present)}
            onClick={() => input.current!.click()}
          >
            {words().choose}
          </button>
          <input type="file" hidden ref={input} onChange={(event) => choose(event.currentTarget.files)} />
        </div>
        {present === undefined && <p class="quiet">{words().about}</p>}
      </div>
      {present && <Chosen key={present.file} db={db} present={present} />}
    </section>
  );
}

function Chosen({ db, present }: { readonly db: string; readonly present: Import }) {
  const { file, options, run } = present;
  const { value: preview, error, isLoading } = useAnswer(() => previewOf(present), [options]);
  const fields = fieldsOf(preview?.documents.map(({ document }) => document) ?? []);
  const isBusy = isRunning(present);
  const press =
    (isDryRun: boolean) =>
    ({ detail: clicks }: MouseEvent) => {
      // The second half of a double click would stop what the first one has begun.
      if (clicks > 1) return;
      if (isBusy) return stopImport(db);
      amendPlace({ from: undefined });
      void startImport(db, isDryRun);
    };
  // The button that has begun a run also stops it, so it keeps the focus.
  const button = (isDryRun: boolean, label: string) => (
    <button
      type="button"
      class={isBusy || isDryRun ? '' : 'main'}
      disabled={error !== undefined || (isBusy && run?.isDryRun !== isDryRun)}
      onClick={press(isDryRun)}
    >
      {isBusy && run?.isDryRun === isDryRun ? words().stop : label}
    </button>
  );
  return (
    <>
      <div class="card">
        <div class="heading">
          <p role="status">
            {[preview && words().formats[preview.format], shownBytes(file.size)].filter(Boolean).join(' · ')}
          </p>
          <div class="starts">
            {button(true, words().compare)}
            {button(false, words().start)}
          </div>
        </div>
        <OptionsForm
          options={options}
          fields={fields}
          isTable={preview && preview.format === 'csv'}
          isDisabled={isBusy}
          onChange={(changed) => {
            importOf(db).value = { file, options: changed };
          }}
        />
      </div>
      <p role="status" class={run ? 'outcome' : 'unseen'}>
        {run && words()[run.isDryRun ? 'dryRunStates' : 'states'][run.state]}
      </p>
      {run && <Run db={db} run={run} size={file.size} />}
      {!run && <Fault error={error ?? preview?.fault} />}
      {!run && (preview ? <FirstDocuments preview={preview} fields={fields} /> : isLoading && <Loading />)}
    </>
  );
}

function FirstDocuments({
  preview: { documents, remarks },
  fields,
}: {
  readonly preview: Preview;
  readonly fields: readonly string[];
}) {
  return (
    <>
      {remarks.length > 0 && (
        <Table rows={remarks} columns={remarkColumns()}>
          {remarkRow}
        </Table>
      )}
      <h3>{documents.length > 0 ? words().preview : words().noDocuments}</h3>
      {documents.length > 0 && (
        <Table
          rows={documents}
          columns={[[words().line, 'number narrow'], ...fields.map((field) => [field] as const), [documentWords().id]]}
        >
          {({ line, id, document }) => (
            <tr key={`${line} ${id}`}>
              <td class="number quiet">{shownCount(line)}</td>
              {fields.map((field) => (
                <ValueCell key={field} value={valueAtFieldPath(document, parseFieldPath(field))} />
              ))}
              <ValueCell value={id} />
            </tr>
          )}
        </Table>
      )}
    </>
  );
}

function Run({ db, run, size }: { readonly db: string; readonly run: ImportRun; readonly size: number }) {
  const { state, bytes, counts, losses, remarks, error } = run;
  const tones = { created: 'good', updated: 'good', replaced: 'good', unchanged: '', bad: 'bad' };
  return (
    <>
      {state !== 'done' && <progress aria-label={words().progress} max={size} value={bytes} />}
      <p class="facts">
        {(Object.keys(tones) as (keyof typeof tones)[]).map((name) => (
          <span key={name} class={`badge ${counts[name] > 0 ? tones[name] : ''}`}>
            {words().counts[name]}: {shownCount(counts[name])}
          </span>
        ))}
        <a href={linkTo('documents', { db })}>{words().toDocuments}</a>
      </p>
      {Object.entries(words().losses).map(
        ([name, text]) =>
          losses[name as keyof typeof losses] > 0 && (
            <p key={name} class="note warn">
              {text}: {shownCount(losses[name as keyof typeof losses])}
            </p>
          ),
      )}
      <Fault error={error} />
      {remarks.length === remarksMax && <p class="quiet">{words().firstRemarks(shownCount(remarksMax))}</p>}
      {remarks.length > 0 && (
        <Listing of={{ value: pageAmong(remarks), isLoading: false }} columns={remarkColumns()} empty="">
          {(remark) => ('text' in remark ? remarkRow(remark) : writeRow(remark))}
        </Listing>
      )}
    </>
  );
}

function remarkColumns() {
  return [[words().line, 'number narrow'], [words().remark]] as const;
}

function remarkRow({ kind, line, text, option }: ImportRowDiagnostic) {
  return (
    <tr key={`${line} ${text}`}>
      <td class="number">{shownCount(line)}</td>
      <td>
        <div class="heading row-actions">
          <span>
            <span class={`badge ${kind === 'bad' ? 'bad' : ''}`}>{words().kinds[kind]}</span>{' '}
            <span lang="en">{text}</span>
          </span>
          <OptionButton option={option} />
        </div>
      </td>
    </tr>
  );
}

function writeRow({ fields, id, kind, line, undoes }: ShownWrite) {
  return (
    <tr key={`${line} ${id}`}>
      <td class="number">{shownCount(line)}</td>
      <td class="planned">
        <span class={`badge ${undoes ? 'warn' : 'good'}`}>{words().planned[kind]}</span> <code>{id}</code>{' '}
        {undoes && words().undoes[undoes]}
        {fields.length > 0 && (
          <ul>
            {fields.map(({ after, before, field }) => (
              <li key={field}>
                <code>{field}</code>: {words().fieldChange(before, after)}
              </li>
            ))}
          </ul>
        )}
      </td>
    </tr>
  );
}

function Fault({ error }: { readonly error: Error | undefined }) {
  if (error === undefined) return null;
  return (
    <p class="note bad" role="alert">
      <span>{error.message}</span>
      <OptionButton option={error instanceof ImportExportError ? error.option : undefined} />
    </p>
  );
}
