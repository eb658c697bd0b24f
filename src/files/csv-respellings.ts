/** Recognises a stored value in the cell that a spreadsheet has saved for it, for csv-edits.ts. */

import { stringifyLosslessJson } from '../document/json/lossless-json.ts';
import type { DecimalSeparator } from './csv-cells.ts';

export type DateOrder = 'dmy' | 'mdy' | 'ymd';

/** Excel cuts a longer text. */
const cellLengthMax = 32_767;
/** Excel saves a number as it shows it. Other spreadsheets save all the digits that they keep. */
const spreadsheetDigits = { kept: 15, shown: 10, beforeExponent: 6 };
const isoDate = /^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d):(\d\d)(?::(\d\d)(?:\.\d+)?)?(?:Z|[+-][\d:]+)?)?$/;
const localDate =
  /^(\d{1,4}|[a-z]{3,9})[-/. ] ?(\d\d?|[a-z]{3,9})[-/., ] ?(\d{1,4})\.?(?:,? (\d\d?):(\d\d)(?::(\d\d))?\s?([ap]m)?)?$/i;
const monthNames = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ');

/** A spreadsheet saves `007` as `7`, `true` as `TRUE`, 1700000000123 as `1.7E+12`, and a day as a count of days. */
export function isRespelledBySpreadsheet(before: unknown, cell: string, decimal: DecimalSeparator): boolean {
  if (before === undefined) return false;
  const stored = typeof before === 'string' ? before : stringifyLosslessJson(before);
  if (cell.length === cellLengthMax && stored.startsWith(cell)) return true;
  if (stored === before && stored.normalize() === cell.normalize()) return true;
  if (isoDate.test(stored)) return Number(cell) === (Date.parse(stored) - Date.UTC(1899, 11, 30)) / 86_400_000;
  if (/^(?:TRUE|FALSE)$/.test(cell)) return stored.toUpperCase() === cell;
  if (/^[1-9]\d*$/.test(stored) && cell === stored.slice(0, spreadsheetDigits.kept).padEnd(stored.length, '0'))
    return true;
  if (decimal === ',' && cell.includes('.')) return false;
  const shown = /^-?((?:0|[1-9]\d*)(?:\.\d*[1-9])?)(E[+-]\d+)?$/.exec(cell.replace(decimal, '.'));
  if (shown === null || !/^[+-]?[\d.]+(?:e[+-]?\d+)?$/i.test(stored)) return false;
  const [whole, digits = '', exponent] = shown;
  const number = Number(stored);
  if (number === 0 || Number(whole) === 0) return number === Number(whole);
  if (digits.replace('.', '').replace(/^0+|0+$/g, '').length > spreadsheetDigits.kept) return false;
  const places = Math.max(0, spreadsheetDigits.shown - String(Math.trunc(Math.abs(number))).length);
  const short = exponent ? number.toPrecision(spreadsheetDigits.beforeExponent) : number.toFixed(places);
  return [short, number.toPrecision(spreadsheetDigits.kept)].some((rounded) => Number(rounded) === Number(whole));
}

/**
 * Undefined unless an ISO date is stored and the cell has a date in a local form.
 * @returns the orders of day, month and year in which the cell shows the stored date. None: it shows another one
 */
export function ordersOfLocalDate(before: unknown, cell: string): DateOrder[] | undefined {
  const stored = typeof before === 'string' ? isoDate.exec(before) : null;
  const shown = stored && localDate.exec(cell);
  if (stored === null || shown === null) return undefined;
  const [year = 0, month, day, ...time] = stored.slice(1).map((part) => Number(part ?? 0));
  const [hour = 0, minute = 0, second] = shown.slice(4, 7).map((part) => (part === undefined ? part : Number(part)));
  const half = shown[7]?.toLowerCase();
  const hours = half === undefined ? hour : (hour % 12) + (half === 'pm' ? 12 : 0);
  const isSameTime = hours === time[0] && minute === time[1] && (second ?? time[2]) === time[2];
  const fits = (unit: string, text: string) => {
    if (unit === 'y') return [year, year % 100].includes(Number(text));
    return unit === 'd'
      ? Number(text) === day
      : (monthNames.indexOf(text.slice(0, 3).toLowerCase()) + 1 || Number(text)) === month;
  };
  const orders = (['dmy', 'mdy', 'ymd'] as const).filter(
    (order) => isSameTime && [...order].every((unit, at) => fits(unit, shown[at + 1]!)),
  );
  // Another date in the stored form is an ordinary edit.
  return orders.length === 0 && isoDate.test(cell) ? undefined : orders;
}
