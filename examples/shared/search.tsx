import type { Signal } from '@preact/signals';

/** Gives a test for texts that have all words of the query, in any case and any form of Unicode. */
export function matcher(query: string): (text: string) => boolean {
  const patterns = query
    .split(/\s+/)
    .map((word) => word.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
    .map((word) => new RegExp(`${word.normalize('NFC')}|${word.normalize('NFD')}`, 'i'));
  return (text) => patterns.every((pattern) => pattern.test(text));
}

export function SearchField({ label, text }: { readonly label: string; readonly text: Signal<string> }) {
  return (
    <input
      type="search"
      placeholder={label}
      aria-label={label}
      value={text.value}
      onInput={({ currentTarget }) => {
        text.value = currentTarget.value;
      }}
    />
  );
}
