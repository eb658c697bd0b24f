/** A field for the name of something that exists. It offers the names, and warns of an unknown one without refusing it. */

import type { ComponentProps } from 'preact';
import { useId, useState } from 'preact/hooks';
import { dictionary } from '../../examples/shared/language.ts';
import { findMostSimilarName } from '../../src/core/errors/nearest-name.ts';
import { useAnswer } from './answers.ts';
import { Field } from './field.tsx';

const words = dictionary({
  en: { meant: (name: string) => `Did you mean ${name}?` },
  ko: { meant: (name) => `혹시 ${name}인가요?` },
});

export const suggestionsMax = 100;

/** Gives the first {@link suggestionsMax} names that begin with `prefix`, in order. */
export type NameList = (prefix: string, signal: AbortSignal) => Promise<readonly string[]>;

interface NameFieldProps extends Omit<ComponentProps<typeof Field>, 'type' | 'value' | 'defaultValue' | 'onInput'> {
  /** Undefined: the person may not list the names. */
  readonly names: NameList | undefined;
  /** Another value loads the names anew. */
  readonly kind?: string;
  /** The warning for a name that is not in the list. Undefined: such a name is in order. */
  readonly unknown: (name: string) => string | undefined;
  readonly first?: string;
}

export function NameField({ names, kind, unknown, first = '', ...field }: NameFieldProps) {
  const [text, setText] = useState(first);
  const id = useId();
  const { value, error } = useAnswer(
    async (signal) => names && lookUp(names, text.trim(), signal),
    [text.trim(), kind],
  );
  const warning = value?.isUnknown ? unknown(value.name) : undefined;
  return (
    <div class="explained">
      <Field
        {...field}
        value={text}
        suggestions={value?.suggestions ?? []}
        aria-describedby={id}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <small id={id} class="warn" role="status">
        {error?.message ?? (warning && `${warning} ${didYouMean(value!.name, value!.suggestions)}`)}
      </small>
    </div>
  );
}

async function lookUp(names: NameList, name: string, signal: AbortSignal) {
  const begun = await names(name, signal);
  // The first letter is seldom the mistyped one.
  const suggestions = begun.length > 0 || name === '' ? begun : await names([...name][0]!, signal);
  return { name, suggestions, isUnknown: name !== '' && !begun.includes(name) };
}

/** Empty if no known name is similar. */
export function didYouMean(name: string, known: readonly string[]): string {
  const near = findMostSimilarName(name, known);
  return near === undefined ? '' : words().meant(near);
}
