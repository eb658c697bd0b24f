import type { ComponentProps } from 'preact';
import { useId, useLayoutEffect, useState } from 'preact/hooks';

type FieldProps = Omit<ComponentProps<'input'>, 'type' | 'role'> & {
  readonly label: string;
  readonly suggestions?: readonly string[];
} & ({ readonly type?: 'text'; readonly list?: string } | { readonly type: 'number' } | { readonly type: 'password' });

export function Field({ label, suggestions, ...input }: FieldProps) {
  const id = useId();
  const attributes = { list: suggestions && id, ...input };
  return (
    <label>
      {label}
      <input autocomplete="off" autocapitalize="none" spellcheck={false} {...attributes} />
      {suggestions && (
        <datalist id={id}>
          {suggestions.map((value) => (
            <option key={value} value={value} />
          ))}
        </datalist>
      )}
    </label>
  );
}

interface LinesFieldProps {
  readonly label: string;
  readonly name: string;
  readonly lines: readonly string[] | undefined;
}

/** A list with one item on each line, because names may have commas and spaces. */
export function LinesField({ label, name, lines = [] }: LinesFieldProps) {
  return (
    <label>
      {label}
      <textarea name={name} rows={3} autocapitalize="none" spellcheck={false} defaultValue={lines.join('\n')} />
    </label>
  );
}

/** Trims the lines that a person has typed. Items that were there stay exactly as they are. */
export function linesOf(text: string, before: readonly string[] = []): readonly string[] {
  if (text === before.join('\n')) return before;
  const known = new Set(before);
  const lines = text.split(/\r?\n/).map((line) => (known.has(line) ? line : line.trim()));
  return [...new Set(lines)].filter((line) => line !== '');
}

/** The texts of a form whose values are in the address. They follow the address when the person goes back. */
export function useTyped<Texts extends Readonly<Record<string, string>>>(inAddress: Texts) {
  const [typed, setTyped] = useState(inAddress);
  useLayoutEffect(() => setTyped(inAddress), Object.values(inAddress));
  const read = (event: Event) => {
    const field = submitted(event);
    setTyped(Object.fromEntries(Object.keys(inAddress).map((name) => [name, field(name)])) as Texts);
  };
  return [typed, read] as const;
}

/** Keeps the browser from sending the form, and gives the text of its fields by their names. */
export function submitted(event: Event): (name: string) => string {
  event.preventDefault();
  const fields = new FormData(event.currentTarget as HTMLFormElement);
  return (name) => String(fields.get(name) ?? '');
}
