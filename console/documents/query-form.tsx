import { Field, useTyped } from '../parts/field.tsx';
import { go, linkWith } from '../shell/place.ts';
import { listCompletions, selectorCompletions } from './completions.ts';
import { words } from './words.ts';

/** The latest selectors of each database, until the page is loaded anew. */
const earlier = new Map<string, readonly string[]>();
const earlierMax = 10;

interface QueryFormProps {
  readonly db: string;
  readonly form: { current: HTMLFormElement | null };
  readonly selector: string;
  readonly fields: string;
  /** Names of fields to offer. */
  readonly known: readonly string[];
  readonly onFind: () => void;
}

export function QueryForm({ db, form, selector, fields, known, onFind }: QueryFormProps) {
  const [typed, read] = useTyped({ selector, fields });
  const find = (event: SubmitEvent) => {
    event.preventDefault();
    earlier.set(
      db,
      [...new Set([typed.selector.trim(), ...(earlier.get(db) ?? [])])].filter(Boolean).slice(0, earlierMax),
    );
    go(linkWith({ selector: typed.selector.trim(), fields: typed.fields.trim(), from: undefined }));
    onFind();
  };
  return (
    <form class="inline query" ref={form} onInput={read} onSubmit={find}>
      <Field
        label={words().selector}
        name="selector"
        class="mono"
        placeholder={`${words().example} {"total": {"$gt": 100}}`}
        value={typed.selector}
        suggestions={[
          ...(earlier.get(db) ?? []).filter((text) => text !== typed.selector && text.startsWith(typed.selector)),
          ...selectorCompletions(typed.selector, known),
        ]}
      />
      <Field
        label={words().columns}
        name="fields"
        class="mono"
        placeholder={`${words().example} ${known.slice(0, 2).join(', ') || 'total, address.city'}`}
        value={typed.fields}
        suggestions={listCompletions(typed.fields, known)}
      />
      <button type="submit">{words().find}</button>
    </form>
  );
}
