/**
 * Polyfills that sandbox.ts loads into QuickJS, so that the functions of design documents behave as in CouchDB
 * (SpiderMonkey). A sandbox gets one only if users' code names it, because each takes time to load, and one makes all
 * regular expressions slower.
 *
 * Each part is the text of a function for the engine in the sandbox. Its argument calls sandbox-intl.ts.
 */

/** `RegExp.$1` and the other properties that show the last match. */
const lastMatch = String.raw`(function () {
  'use strict';
  const { exec, [Symbol.replace]: replace } = RegExp.prototype;
  let last = { groups: [''], index: 0, input: '' };

  RegExp.prototype.exec = function (text) {
    const match = exec.call(this, text);
    if (match !== null) last = { groups: match.slice(), index: match.index, input: match.input };
    return match;
  };
  // The engine finds all matches before it calls the replacer, which has to see its own one.
  RegExp.prototype[Symbol.replace] = function (text, replacer) {
    if (typeof replacer !== 'function') return replace.call(this, text, replacer);
    return replace.call(this, text, (...values) => {
      const end = values.findIndex((value) => typeof value === 'number');
      last = { groups: values.slice(0, end), index: values[end], input: values[end + 1] };
      return replacer(...values);
    });
  };

  const show = (names, get) => names.forEach((name) => Object.defineProperty(RegExp, name, { get, configurable: true }));
  for (let group = 1; group <= 9; group++) show(['$' + group], () => last.groups[group] ?? '');
  show(['input', '$_'], () => last.input);
  show(['lastMatch', '$&'], () => last.groups[0]);
  show(['lastParen', '$+'], () => last.groups.slice(1).at(-1) ?? '');
  show(['leftContext', '$\x60'], () => last.input.slice(0, last.index));
  show(['rightContext', "$'"], () => last.input.slice(last.index + last.groups[0].length));
})`;

/** An ISO date with a day that its month lacks, such as 2018-02-30, is invalid. The engine would move it to the next month. */
const calendarDays = `(function () {
  'use strict';
  const Native = Date;
  const { parse } = Native;
  const isNoDay = (text) => {
    if (typeof text !== 'string' || text[4] !== '-' || text[7] !== '-') return false;
    const day = Number(text.slice(8, 10));
    return day > 28 && new Native(text.slice(0, 10)).getUTCDate() !== day;
  };
  Native.parse = (text) => (isNoDay(text) ? NaN : parse(text));
  globalThis.Date = Native.prototype.constructor = new Proxy(Native, {
    construct: (_, values, target) => Reflect.construct(Native, isNoDay(values[0]) ? [NaN] : values, target),
  });
})`;

/** `localeCompare`, `toLocaleString` and their relatives, and the three classes of `Intl` on which they rest. */
const locales = `(function (localize) {
  'use strict';
  const { parse, stringify } = JSON;
  const ask = (tool, locales, options, method, ...texts) => {
    const { error, value } = parse(localize(stringify({ tool, locales, options, method, texts })));
    if (error !== undefined) throw new RangeError(error);
    return value;
  };
  const numberText = (value) => (Object.is(value, -0) ? '-0' : String(Number(value)));
  const timeText = (value = Date.now()) => numberText(value);

  const classOf = (tool, methods, textOf) =>
    function Tool(locales, options) {
      const made = Object.create(Tool.prototype);
      for (const method of [...methods, 'resolvedOptions'])
        made[method] = (one, other) => ask(tool, locales, options, method, textOf(one), textOf(other));
      return made;
    };
  globalThis.Intl ??= {
    Collator: classOf('collator', ['compare'], String),
    NumberFormat: classOf('number', ['format', 'formatToParts'], numberText),
    DateTimeFormat: classOf('moment', ['format', 'formatToParts'], timeText),
  };

  String.prototype.localeCompare = function (other, locales, options) {
    return ask('collator', locales, options, 'compare', String(this), String(other));
  };
  for (const method of ['toLocaleLowerCase', 'toLocaleUpperCase'])
    String.prototype[method] = function (locales) {
      return ask('case', locales, undefined, method, String(this));
    };
  Number.prototype.toLocaleString = function (locales, options) {
    return ask('number', locales, options, 'format', numberText(this));
  };
  const ofDates = { toLocaleString: 'date_and_time', toLocaleDateString: 'date', toLocaleTimeString: 'time' };
  for (const [method, tool] of Object.entries(ofDates))
    Date.prototype[method] = function (locales, options) {
      return isNaN(this) ? 'Invalid Date' : ask(tool, locales, options, 'format', numberText(this));
    };
  Array.prototype.toLocaleString = function (locales, options) {
    return Array.from(this, (item) => item?.toLocaleString(locales, options)).join();
  };
})`;

const polyfills = [
  { words: ['RegExp'], code: lastMatch },
  { words: ['Date'], code: calendarDays },
  { words: ['localeCompare', 'toLocale', 'Intl'], code: locales },
];

/** The parts that a source, or a JSON text with sources, may need. */
export function sandboxPolyfillsFor(text: string): readonly string[] {
  return polyfills.filter(({ words }) => words.some((word) => text.includes(word))).map(({ code }) => code);
}
