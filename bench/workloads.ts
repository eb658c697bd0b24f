/** What the load client sends: the requests of each kind of load, made from a counter. */

import { randomUUID } from 'node:crypto';
import { requestText } from './http-connection.ts';

export type BenchWorkload =
  /** New documents under ids that begin with `prefix`. */
  | { readonly kind: 'put'; readonly prefix: string }
  /** Documents loaded by `bulk`, in a scattered order. */
  | { readonly kind: 'get'; readonly prefix: string; readonly documents: number }
  | { readonly kind: 'bulk'; readonly prefix: string; readonly documentsPerRequest: number }
  /** New documents whose ids have no order, so that each one lands elsewhere in the store. */
  | { readonly kind: 'random-bulk'; readonly documentsPerRequest: number }
  /** The same request again and again. `header` is one further line of it. */
  | { readonly kind: 'path'; readonly path: string; readonly header?: string }
  /** A path that ends with another number each time. */
  | { readonly kind: 'numbered-path'; readonly path: string; readonly numbers: number }
  /** A Mango query for the documents whose field is at least a number, another one each time. */
  | { readonly kind: 'find'; readonly field: string; readonly numbers: number }
  /** One document, written again on top of its winner. */
  | { readonly kind: 'rewrite'; readonly id: string; readonly revision: string };

export const documentBytes = 256;

export function documentId(prefix: string, index: number): string {
  return `${prefix}${String(index).padStart(8, '0')}`;
}

/** A JSON document of exactly `documentBytes` bytes with its `_id`. */
export function documentText(id: string, index: number): string {
  const start = `{"_id":"${id}","kind":"note","count":${index},"done":${index % 2 === 0},"text":"`;
  return `${start}${filler(index, documentBytes - start.length - 2)}"}`;
}

const letters = 'the quick brown fox jumps over a lazy dog while seven wise wizards vex nobody at all ';

/** Text that differs from document to document, so that compression has real work. */
function filler(index: number, length: number): string {
  const at = (index * 31) % letters.length;
  return (letters.slice(at) + letters.repeat(4)).slice(0, length);
}

function bulkText(idOf: (index: number) => string, firstIndex: number, documents: number): string {
  const texts = Array.from({ length: documents }, (_, i) => documentText(idOf(firstIndex + i), firstIndex + i));
  return `{"docs":[${texts.join(',')}]}`;
}

/** A step that shares no factor with the number of things visits each of them once before any of them twice. */
function scattered(index: number, things: number): number {
  return (index * 7_919) % things;
}

/** The request with this number; a rewrite needs the revision that the one before it made. */
export function requestOf(load: BenchWorkload, database: string, index: number, revision: string): string {
  switch (load.kind) {
    case 'put': {
      const id = documentId(load.prefix, index);
      return requestText('PUT', `/${database}/${id}`, documentText(id, index));
    }
    case 'get':
      return requestText('GET', `/${database}/${documentId(load.prefix, scattered(index, load.documents))}`);
    case 'bulk':
    case 'random-bulk': {
      const idOf = (at: number) => (load.kind === 'bulk' ? documentId(load.prefix, at) : randomUUID());
      const body = bulkText(idOf, index * load.documentsPerRequest, load.documentsPerRequest);
      return requestText('POST', `/${database}/_bulk_docs`, body);
    }
    case 'path': {
      const request = requestText('GET', `/${database}/${load.path}`);
      return load.header === undefined ? request : request.replace('\r\n', `\r\n${load.header}\r\n`);
    }
    case 'numbered-path':
      return requestText('GET', `/${database}/${load.path}${scattered(index, load.numbers)}`);
    case 'find': {
      const selector = { [load.field]: { $gte: scattered(index, load.numbers) } };
      return requestText('POST', `/${database}/_find`, JSON.stringify({ selector }));
    }
    case 'rewrite':
      return requestText('PUT', `/${database}/${load.id}`, JSON.stringify({ _rev: revision, count: index }));
  }
}
