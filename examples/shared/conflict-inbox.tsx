/** The conflicts that no rule can settle: two people changed one field. A person sees all versions, and chooses. */

import { diffWords } from 'diff';
import { Inbox } from 'lucide-preact';
import { useRef, useState } from 'preact/hooks';
import type { Clash } from './clashes.ts';
import { Dialog } from './dialog.tsx';
import { dictionary, shortTime } from './language.ts';
import { type Shown, textOf } from './shown.ts';

const words = dictionary({
  en: {
    inbox: 'Conflicts',
    both: 'These changes were made at the same time. Choose one; all other changes stay.',
    common: 'Before',
    somebody: 'Somebody',
    keep: 'Keep this',
    byHand: 'Combine by hand',
    save: 'Save this',
    nothing: '(empty)',
  },
  ko: {
    inbox: '충돌',
    both: '같은 항목을 동시에 고쳤습니다. 하나를 골라 주세요. 나머지 변경은 모두 유지됩니다.',
    common: '이전',
    somebody: '누군가',
    keep: '이것으로 하기',
    byHand: '직접 합치기',
    save: '저장',
    nothing: '(비어 있음)',
  },
});

export function ConflictInbox<T>({ clashes, shown }: { clashes: readonly Clash<T>[]; shown: Shown<T> }) {
  const dialog = useRef<HTMLDialogElement>(null);
  return (
    <>
      <button
        type="button"
        class="icon"
        aria-label={`${words().inbox}: ${clashes.length}`}
        onClick={() => dialog.current?.showModal()}
      >
        <Inbox aria-hidden="true" />
        <span class="count">{clashes.length}</span>
      </button>
      <Dialog title={words().inbox} reference={dialog} isWide>
        <p class="quiet">{words().both}</p>
        {clashes.map((clash) => (
          <ClashCard key={clash.id} clash={clash} shown={shown} />
        ))}
      </Dialog>
    </>
  );
}

function ClashCard<T>({ clash, shown }: { clash: Clash<T>; shown: Shown<T> }) {
  const { ancestor, fields, sides, resolve } = clash;
  const [isByHand, setByHand] = useState(false);
  const documents = sides.map(({ document }) => document);
  const first = documents[0]!;
  const labelOf = (field: string) => shown.fields[field]?.label ?? field;
  const isTyped = (field: string) => (shown.fields[field]?.input ?? 'choice') !== 'choice';
  const valuesOf = (document: typeof first) =>
    fields.map((field) => {
      const text = textOf(shown, field, document, documents) || words().nothing;
      return (
        <p key={field}>
          <small>{labelOf(field)}</small>
          {ancestor && isTyped(field) ? <NewWords from={textOf(shown, field, ancestor)} to={text} /> : text}
        </p>
      );
    });
  return (
    <article class="clash">
      <h3>{shown.title(first)}</h3>
      <div class="versions">
        {ancestor && (
          <section>
            <h4>{words().common}</h4>
            {valuesOf(ancestor)}
          </section>
        )}
        {sides.map(({ rev, document, user, time }) => (
          <section key={rev}>
            <h4>
              {user || words().somebody} <small>{time && shortTime(time)}</small>
            </h4>
            {valuesOf(document)}
            <button type="button" onClick={() => resolve(document)}>
              {words().keep}
            </button>
          </section>
        ))}
      </div>
      {fields.every(isTyped) && !isByHand && (
        <button type="button" class="plain" onClick={() => setByHand(true)}>
          {words().byHand}
        </button>
      )}
      {isByHand && (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            void resolve({ ...first, ...Object.fromEntries(new FormData(event.currentTarget)) });
          }}
        >
          {fields.map((field) => (
            <label key={field}>
              {labelOf(field)}
              <textarea
                name={field}
                rows={shown.fields[field]?.input === 'long' ? 5 : 1}
                defaultValue={textOf(shown, field, first)}
              />
            </label>
          ))}
          <button type="submit" class="main">
            {words().save}
          </button>
        </form>
      )}
    </article>
  );
}

function NewWords({ from, to }: { from: string; to: string }) {
  const pieces = diffWords(from, to, { timeout: 100 })?.filter(({ removed }) => !removed);
  return <>{pieces?.map(({ added, value }, at) => (added ? <ins key={`${at}${value}`}>{value}</ins> : value)) ?? to}</>;
}
