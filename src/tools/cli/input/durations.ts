/** Parses the durations in flags of the CLI, such as `--every 1m` and `--keep 30d`. */

import { OptionsError } from '../../../core/config/config.ts';

const msOfUnit = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;

/** @param flag its name without dashes @returns milliseconds, which may be 0 @throws OptionsError */
export function parseDurationFlag(flag: string, text: string): number {
  const [, count, unit] = /^(\d{1,6})([smhdw])$/.exec(text) ?? [];
  if (unit === undefined)
    throw new OptionsError(
      `--${flag}: "${text}" is no duration. Write a whole number with s, m (minutes), h, d or w, such as 90s or 30d.`,
    );
  return Number(count) * msOfUnit[unit as keyof typeof msOfUnit];
}
