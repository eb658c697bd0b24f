import { expect, test } from 'vitest';
import { createCliProgressReporter } from './progress.ts';

const record = (isTTY: boolean) => {
  let text = '';
  let now = 0;
  const output = { isTTY, write: (more: string) => (text += more) };
  return {
    progress: createCliProgressReporter(output, () => now),
    text: () => text,
    wait: (ms: number) => (now += ms),
  };
};

test('rewrites one line at a terminal, and clears what it leaves', () => {
  const { progress, text } = record(true);
  progress.show('loading 10');
  progress.show('done');
  progress.print('Ready.');
  expect(text()).toBe('\rloading 10\rdone      \r    \rReady.\n');
});

test('elsewhere prints whole lines, not too many', () => {
  const { progress, text, wait } = record(false);
  progress.show('1');
  progress.show('2');
  wait(2_000);
  progress.show('3');
  progress.print('Ready.');
  expect(text()).toBe('1\n3\nReady.\n');
});
