import { dictionary } from '../../examples/shared/language.ts';

const words = dictionary({ en: { again: 'Try again' }, ko: { again: '다시 시도' } });

interface ProblemProps {
  readonly of: { readonly error?: Error | undefined; readonly reload?: () => void };
}

/** The button that failed may be a screen away from the place of its error. */
function reveal(note: HTMLElement | null): void {
  note?.scrollIntoView({ block: 'nearest' });
}

/** The error of an answer or an action. It stands beside its cause until it is solved. */
export function Problem({ of: { error, reload } }: ProblemProps) {
  if (error === undefined) return null;
  return (
    <p class="note bad" role="alert" ref={reload ? null : reveal}>
      <span>{error.message}</span>
      {reload && (
        <button type="button" onClick={reload}>
          {words().again}
        </button>
      )}
    </p>
  );
}
