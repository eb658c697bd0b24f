import { type ReadonlySignal, signal } from '@preact/signals';

function matches(query: string): ReadonlySignal<boolean> {
  const list = matchMedia(query);
  const result = signal(list.matches);
  list.addEventListener('change', () => {
    result.value = list.matches;
  });
  return result;
}

export const isDark = matches('(prefers-color-scheme: dark)');
export const wantsLessMotion = matches('(prefers-reduced-motion: reduce)');
/** The parts of the theatre stand below each other, and the page scrolls. The style sheets have the same query. */
export const isStacked = matches('(max-width: 560px), (max-width: 860px) and (min-height: 521px)');
