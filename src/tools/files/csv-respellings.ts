/**
 * Tells whether a cell may be the stored value as a spreadsheet saves it, for csv-edits.ts, which writes no such cell.
 * In doubt the answer is yes: the person is told, and can mark the cell.
 *
 *     a number, rounded or without its zeros         007 → 7        0.00001234 → 1.23E-05
 *     the same numbers in another arrangement        2024-03 → Mar-24        2024-01-02 10:30:45 → 1/2/2024 10:30
 */

import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import type { DecimalSeparator } from './csv-cells.ts';

/** Excel cuts a longer text. */
const cellLengthMax = 32_767;
const dateLengthMax = 40;
/** Excel saves a number as it shows it. Other spreadsheets save all the digits that they keep. */
const spreadsheetDigits = { kept: 15, shown: 10 };
const isoDate = /^\d{4}-\d\d-\d\d(?=$|[T ]\d\d:)/;
const monthNames = 'january february march april may june july august september october november december'.split(' ');

export function mayBeRespelledBySpreadsheet(before: unknown, cell: string, decimal: DecimalSeparator): boolean {
  if (before === undefined) return false;
  const stored = typeof before === 'string' ? before : stringifyLosslessJson(before);
  if (cell.length === cellLengthMax && stored.startsWith(cell)) return true;
  if (stored === before && stored.normalize() === cell.normalize()) return true;
  if (/^(?:TRUE|FALSE)$/.test(cell)) return stored.toUpperCase() === cell;
  if (/^[+-]?\d*\.?\d+(?:e[+-]?\d+)?$/i.test(stored)) return isRounded(stored, cell, decimal);
  // A cell without the format of a date shows a count of days.
  const days = (Date.parse(isoDate.exec(stored)?.[0] ?? '') - Date.UTC(1899, 11, 30)) / 86_400_000;
  return Math.floor(Number(cell.replace(',', '.'))) === days || isRearranged(stored, cell);
}

/** A date in another form would break the order of the stored ones, and its day and month are ambiguous. */
export function isLocalDateOverIsoDate(before: unknown, cell: string): boolean {
  return typeof before === 'string' && isoDate.test(before) && !isoDate.test(cell) && numbersIn(cell).length >= 3;
}

function isRounded(stored: string, cell: string, decimal: DecimalSeparator): boolean {
  if (/^[1-9]\d*$/.test(stored) && cell === stored.slice(0, spreadsheetDigits.kept).padEnd(stored.length, '0'))
    return true;
  if (decimal === ',' && cell.includes('.')) return false;
  const shown = /^-?(\d(?:\.\d+)?(?=E)|(?:0|[1-9]\d*)(?:\.\d*[1-9])?)(E[+-]\d+)?$/.exec(cell.replace(decimal, '.'));
  if (shown === null) return false;
  const [whole, digits = '', exponent] = shown;
  const number = Number(stored);
  if (number === 0 || Number(whole) === 0) return number === Number(whole);
  const precision = digits.replace('.', '').replace(/^0+|0+$/g, '').length;
  if (precision > spreadsheetDigits.kept) return false;
  const places = Math.max(0, spreadsheetDigits.shown - String(Math.trunc(Math.abs(number))).length);
  const short = exponent ? number.toPrecision(precision) : number.toFixed(places);
  return [short, number.toPrecision(spreadsheetDigits.kept)].some((rounded) => Number(rounded) === Number(whole));
}

/** A spreadsheet drops parts, such as the seconds, or adds some, such as the year. It does not swap them within one form. */
function isRearranged(stored: string, cell: string): boolean {
  const formOf = (text: string) => text.replace(/\d/g, '0');
  const both = [numbersIn(stored.replace(/(?<=\d)(?:T|Z$)/g, ' ')), numbersIn(cell)];
  const [fewer = [], more = []] = both.sort((one, other) => one.length - other.length);
  const isTaken = (number: number) => more.includes(number) && more.splice(more.indexOf(number), 1).length > 0;
  return fewer.length > 0 && fewer.every(isTaken) && formOf(stored) !== formOf(cell);
}

/** With months as numbers, years without their century, and hours from 0 to 23. None if the text has other words. */
function numbersIn(text: string): number[] {
  if (text.length > dateLengthMax || !/\d/.test(text)) return [];
  const figures = text
    .toLowerCase()
    .replace(/(\d+)([\d:]*)\s?([ap])m\b/, (_, hour, rest, half) => `${(hour % 12) + (half === 'p' ? 12 : 0)}${rest}`)
    .replace(/[a-z]{3,}/, (word) => ` ${monthNames.findIndex((name) => name.startsWith(word)) + 1 || word} `)
    .replace(/\b(?:19|20)(?=\d\d\b)|(?<=[.,]\d*)0+(?= ?%)/g, '');
  return /[^\d\s.,:/%()$€£₩+-]/.test(figures) ? [] : (figures.match(/\d+/g) ?? []).map(Number);
}
