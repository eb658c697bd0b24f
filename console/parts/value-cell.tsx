import { ExactNumber } from '../../src/core/document/json/exact-number.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';

const cellCharactersMax = 120;

/** A value as JSON, so that the text "1" differs from the number. It has the colour that the editor gives it. */
export function ValueCell({ value }: { readonly value: unknown }) {
  const text = value === undefined ? '' : stringifyLosslessJson(value);
  const shown = text.length > cellCharactersMax ? `${text.slice(0, cellCharactersMax).toWellFormed()}…` : text;
  const isNested = typeof value === 'object' && value !== null && !(value instanceof ExactNumber);
  return (
    <td class={`mono value ${isNested ? '' : typeof value === 'string' ? 'good' : 'warn'}`} title={shown}>
      {shown}
    </td>
  );
}
