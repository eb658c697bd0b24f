/**
 * Evaluates the HTTP `Accept` header for the endpoints that read documents. It follows CouchDB, on which replicators
 * rely: without `Accept` any type is accepted, a quality of 0 refuses a type, and among several accepted types the
 * endpoint chooses.
 */

import type { HttpExchange } from './exchange.ts';

const anything = '*/*';

export function acceptsMediaType(exchange: HttpExchange, type: string): boolean {
  const ranges = (exchange.header('accept') ?? anything).split(',').map(parseMediaRange);
  const names = [type, `${type.slice(0, type.indexOf('/'))}/*`];
  if (ranges.some((range) => range.quality === 0 && names.includes(range.name))) return false;
  return ranges.some(({ name, quality }) => quality > 0 && (name === anything || names.includes(name)));
}

function parseMediaRange(text: string): { readonly name: string; readonly quality: number } {
  const [name = '', ...parameters] = text.split(';').map((part) => part.trim().toLowerCase());
  const quality = parameters.find((parameter) => /^q\s*=/.test(parameter));
  return { name, quality: quality === undefined ? 1 : Number(quality.slice(quality.indexOf('=') + 1)) };
}
