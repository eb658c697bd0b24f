import type { ComponentProps } from 'preact';

type FieldProps = ComponentProps<'input'> & { readonly label: string };

export function Field({ label, ...input }: FieldProps) {
  return (
    <label>
      {label}
      <input autocomplete="off" autocapitalize="none" spellcheck={false} {...input} />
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
      <textarea
        name={name}
        rows={3}
        autocapitalize="none"
        spellcheck={false}
        defaultValue={lines.join('\n')}
      />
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

/** Keeps the browser from sending the form, and gives the text of its fields by their names. */
export function submitted(event: Event): (name: string) => string {
  event.preventDefault();
  const fields = new FormData(event.currentTarget as HTMLFormElement);
  return (name) => String(fields.get(name) ?? '');
}
