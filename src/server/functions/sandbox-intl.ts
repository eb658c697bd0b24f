/**
 * Serves the `Intl` and `toLocaleString` calls of users' functions in the QuickJS sandbox, which has no locale data.
 * sandbox.ts hands it in as a host function. The defaults are American English and UTC, never those of the machine.
 */

type ToolName = 'collator' | 'case' | 'number' | 'moment' | 'date' | 'time' | 'date_and_time';
type Options = Readonly<Record<string, unknown>>;
type Tool = Readonly<Record<string, (one: string, other: string) => unknown>>;

/** A call from polyfills.ts. Numbers come as texts, because JSON has no NaN. */
interface IntlRequest {
  readonly tool: ToolName;
  readonly locales?: string | string[];
  readonly options?: Options;
  readonly method: string;
  readonly texts: readonly [string, string];
}

const localeDefault = 'en-US';
/** Making a tool takes a hundred times as long as using it, so tools are kept. */
const toolsMax = 500;
/**
 * V8 does not count the memory of a tool, so it would leave hundreds of megabytes of dropped ones uncollected. It does count a buffer
 * of this size beside each tool. Nothing is written into the buffer.
 */
const weightBytes = 131_072;
const settingsLengthMax = 2_000;
const tools = new Map<string, { readonly tool: Tool; readonly weight: Buffer }>();

/** Takes and gives JSON. The response has a `value`, or an `error` for the function that asked. */
export function handleSandboxIntlCall(request: string): string {
  try {
    const { method, texts, ...settings } = JSON.parse(request) as IntlRequest;
    const tool = toolFor(settings);
    if (!Object.hasOwn(tool, method)) throw new TypeError('There is no such method.');
    return JSON.stringify({ value: tool[method]!(texts[0], texts[1]) });
  } catch (error) {
    return JSON.stringify({ error: (error as Error).message });
  }
}

function toolFor({ locales = [], options = {}, tool }: Omit<IntlRequest, 'method' | 'texts'>): Tool {
  const name = JSON.stringify([tool, locales, options]);
  const known = tools.get(name);
  if (known !== undefined) return known.tool;
  if (name.length > settingsLengthMax)
    throw new RangeError(`Languages and options have more than ${settingsLengthMax} characters.`);
  const made = makeTool(tool, [...Intl.getCanonicalLocales(locales), localeDefault], options);
  if (tools.size === toolsMax) tools.clear();
  tools.set(name, { tool: made, weight: Buffer.allocUnsafeSlow(weightBytes) });
  return made;
}

function makeTool(tool: ToolName, locales: string[], options: Options): Tool {
  switch (tool) {
    case 'collator': {
      const collator = new Intl.Collator(locales, options);
      return { compare: collator.compare, resolvedOptions: () => collator.resolvedOptions() };
    }
    case 'case':
      return {
        toLocaleLowerCase: (text) => text.toLocaleLowerCase(locales),
        toLocaleUpperCase: (text) => text.toLocaleUpperCase(locales),
      };
    case 'number':
      return formatting(new Intl.NumberFormat(locales, options));
    default:
      return formatting(
        new Intl.DateTimeFormat(locales, { timeZone: 'UTC', ...fieldsDefault(tool, options), ...options }),
      );
  }
}

function formatting(format: Intl.NumberFormat | Intl.DateTimeFormat): Tool {
  return {
    format: (text) => format.format(Number(text)),
    formatToParts: (text) => format.formatToParts(Number(text)),
    resolvedOptions: () => format.resolvedOptions(),
  };
}

/** The fields that the methods of `Date` show when the options choose none of their kind (ECMA-402). */
function fieldsDefault(tool: ToolName, options: Options): Options {
  const date = { shown: ['year', 'month', 'day'], others: ['weekday', 'dateStyle'] };
  const time = { shown: ['hour', 'minute', 'second'], others: ['dayPeriod', 'fractionalSecondDigits', 'timeStyle'] };
  const byTool: Partial<Record<ToolName, readonly (typeof date)[]>> = {
    date: [date],
    time: [time],
    date_and_time: [date, time],
  };
  const kinds = byTool[tool] ?? [];
  const isChosen = kinds.some(({ others, shown }) => [...shown, ...others].some((field) => field in options));
  return isChosen ? {} : Object.fromEntries(kinds.flatMap(({ shown }) => shown.map((field) => [field, 'numeric'])));
}
