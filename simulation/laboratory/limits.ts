/** The limits of a run. A link comes from anybody, and must not keep a page busy for long. */

import type { BilingualText } from './run.ts';

export const limits = {
  actions: 100,
  /** The latest time of an action, in microseconds. The run goes on for some seconds after it. */
  time: 60_000_000,
  valueLength: 40,
  documents: 8,
  lines: 8,
  slowMs: 2_000,
  skewMs: 3_600_000,
  percentMin: 10,
  percentMax: 400,
  linkLength: 100_000,
} as const;

/** A link or an action that cannot be played. */
export class LaboratoryError extends Error {
  readonly text: BilingualText;

  constructor(text: BilingualText) {
    super(text.en);
    this.text = text;
  }
}

export function invalid(name: string, given: unknown, expected: BilingualText): LaboratoryError {
  const shown = `"${String(given ?? '')
    .slice(0, 60)
    .replace(/\p{C}/gu, '?')}"`;
  return new LaboratoryError({
    en: `"${name}" must be ${expected.en}, not ${shown}.`,
    ko: `"${name}" 값이 올바르지 않습니다: ${shown}. 가능한 값: ${expected.ko}.`,
  });
}

export function checkWhole(name: string, given: unknown, least: number, most: number): number {
  if (typeof given === 'number' && Number.isInteger(given) && given >= least && given <= most) return given;
  throw invalid(name, given, {
    en: `a whole number from ${least} to ${most}`,
    ko: `${least} 이상 ${most} 이하의 정수`,
  });
}

export function checkAmong<Option>(name: string, given: unknown, options: readonly Option[]): Option {
  const found = options.find((option) => option === given);
  if (found !== undefined) return found;
  throw invalid(name, given, { en: `one of ${options.join(', ')}`, ko: options.join(', ') });
}
