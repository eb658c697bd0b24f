import { expect, onTestFinished, test, vi } from 'vitest';
import { runCliCommandAgainstNode } from './run-command.ts';

test('a command that throws leaves no progress line on a terminal, where the error would continue it', async () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const { isTTY } = process.stderr;
  onTestFinished(() => {
    write.mockRestore();
    process.stderr.isTTY = isTTY;
  });
  process.stderr.isTTY = true;
  const running = runCliCommandAgainstNode([], { flags: {}, operands: [], help: '' }, ({ progress }) => {
    progress.show('1 %');
    throw new Error('damaged');
  });
  await expect(running).rejects.toThrow('damaged');
  expect(write.mock.calls.flat()).toEqual(['\r1 %', '\r   \r']);
});
