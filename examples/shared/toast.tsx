/** A short message at the lower edge, with a way to take the action back. */

import { signal } from '@preact/signals';
import { dictionary } from './language.ts';

const words = dictionary({ en: { undo: 'Undo', ok: 'OK' }, ko: { undo: '되돌리기', ok: '확인' } });
const shownMs = 10_000;
const message = signal<{ readonly text: string; readonly undo?: () => unknown }>();
let timer: ReturnType<typeof setTimeout> | undefined;

export function toast(text: string, undo?: () => unknown): void {
  message.value = { text, undo };
  clearTimeout(timer);
  timer = setTimeout(hide, shownMs);
}

function hide(): void {
  message.value = undefined;
}

export function Toast() {
  const { text, undo } = message.value ?? {};
  const answer = () => {
    hide();
    undo?.();
  };
  return (
    <div role="status">
      {text !== undefined && (
        <div class="toast">
          {text}
          <button type="button" onClick={answer}>
            {undo ? words().undo : words().ok}
          </button>
        </div>
      )}
    </div>
  );
}
