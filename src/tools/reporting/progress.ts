/** The progress line of long CLI commands such as backup: rewritten in place on a terminal, throttled elsewhere. */

export interface CliProgressReporter {
  /** Shows the present state in place of the last one. */
  show(text: string): void;
  /** Prints a line that stays. */
  print(text: string): void;
  /** Takes the present state off a terminal. */
  clear(): void;
}

interface Output {
  readonly isTTY?: boolean;
  write(text: string): unknown;
}

const plainEveryMs = 2_000;

export function createCliProgressReporter(output: Output, now: () => number): CliProgressReporter {
  let width = 0;
  let shownAt = Number.NEGATIVE_INFINITY;
  const rewrite = (text: string) => {
    output.write(`\r${text.padEnd(width)}`);
    width = text.length;
  };
  const clear = () => {
    if (width > 0) output.write(`\r${' '.repeat(width)}\r`);
    width = 0;
  };
  return {
    clear,
    show(text) {
      if (output.isTTY === true) return rewrite(text);
      if (now() - shownAt < plainEveryMs) return;
      shownAt = now();
      output.write(`${text}\n`);
    },
    print(text) {
      clear();
      output.write(`${text}\n`);
    },
  };
}
