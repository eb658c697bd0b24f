import { expect, test } from 'vitest';
import { daysOf, ruleFrom } from './rules.ts';

test.each([
  ['New Year in Korea', 'DANGI;FREQ=YEARLY', '2025-01-29 2026-02-17 2027-02-07 2028-01-27 2029-02-13 2030-02-03'],
  ['New Year in China', 'CHINESE;FREQ=YEARLY', '2025-01-29 2026-02-17 2027-02-06 2028-01-26 2029-02-13 2030-02-03'],
  ['the eve of New Year', 'DANGI;FREQ=YEARLY;BYMONTH=12;BYMONTHDAY=-1;COUNT=3', '2024-02-09 2025-01-28 2026-02-16'],
  [
    'a 30th that becomes the 29th',
    'DANGI;FREQ=YEARLY;SKIP=BACKWARD;UNTIL=20260216',
    '2024-02-09 2025-01-28 2026-02-16',
  ],
  ['a 30th that becomes the 1st', 'DANGI;FREQ=YEARLY;SKIP=FORWARD;COUNT=3', '2024-02-09 2025-01-29 2026-02-17'],
  ['a 30th that is left out', 'DANGI;FREQ=YEARLY', '2023-01-21 2024-02-09 2027-02-06 2028-01-26 2030-02-02'],
  [
    'a leap month that becomes the usual one',
    'DANGI;FREQ=YEARLY;SKIP=BACKWARD;COUNT=3',
    '2023-03-22 2024-03-10 2025-02-28',
  ],
  [
    'a leap month that becomes the next one',
    'DANGI;FREQ=YEARLY;SKIP=FORWARD;COUNT=3',
    '2023-03-22 2024-04-09 2025-03-29',
  ],
  ['a leap month that is left out', 'DANGI;FREQ=YEARLY', '2004-03-21 2023-03-22'],
  ['a usual month before a leap month', 'DANGI;FREQ=YEARLY;COUNT=3', '2024-07-06 2025-06-25 2026-07-14'],
  ['every second month', 'DANGI;FREQ=MONTHLY;INTERVAL=2;COUNT=3', '2025-05-27 2025-07-25 2025-09-22'],
])('a lunar rule finds %s', (_, rule, days) => {
  const start = days.slice(0, 10);
  expect(daysOf(`RSCALE=${rule}`, start, [start, '2030-12-31']).join(' ')).toBe(days);
});

test('a lunar birthday of long ago comes in this year, and moves with its start', () => {
  const rule = ruleFrom('RSCALE=DANGI;FREQ=YEARLY;BYMONTH=1;BYMONTHDAY=1', '1958-09-27');
  expect(rule).toBe('RSCALE=DANGI;FREQ=YEARLY;BYMONTH=8;BYMONTHDAY=15');
  expect(daysOf(rule, '1958-09-27', ['2027-01-01', '2027-12-31'])).toEqual(['2027-09-15']);
});
