/** Reads the two XML documents of S3 that Tercet needs, an error and a page of a list. Both are flat, so patterns are enough. */

import { unescape as percentDecoded } from 'node:querystring';
import type { S3Answer } from './s3-exchange.ts';

export interface S3ListPage {
  readonly objects: readonly { readonly key: string; readonly bytes: number }[];
  /** Undefined on the last page. */
  readonly nextToken: string | undefined;
}

/** The text of an element of an error. Undefined also if the answer is no error of S3. */
export function s3ErrorField(
  { status, body }: S3Answer,
  element: 'Code' | 'Message' | 'Region' | 'Endpoint',
): string | undefined {
  if (status < 300) return undefined;
  const xml = body.toString('utf8', 0, 16_384);
  return /<Error[\s>]/.test(xml) ? textOf(xml, element) : undefined;
}

/** Undefined unless the body is a whole page. A list that looked shorter than it is would let a sweep delete too much. */
export function parseS3ListPage(body: Buffer): S3ListPage | undefined {
  const xml = body.toString('utf8');
  const isTruncated = textOf(xml, 'IsTruncated')?.toLowerCase();
  const nextToken = textOf(xml, 'NextContinuationToken') || undefined;
  if (!xml.trimEnd().endsWith('</ListBucketResult>')) return undefined;
  if (isTruncated !== 'false' && nextToken === undefined) return undefined;
  // A store that ignores `encoding-type` does not repeat it. S3 encodes a space as a plus sign.
  const isEncoded = textOf(xml, 'EncodingType') === 'url';
  const objects = [];
  for (const entry of xml.split('<Contents>').slice(1)) {
    const [key, size = ''] = [textOf(entry, 'Key'), textOf(entry, 'Size')];
    if (key === undefined || !/^\d+$/.test(size)) return undefined;
    objects.push({ key: isEncoded ? percentDecoded(key.replaceAll('+', ' ')) : key, bytes: Number(size) });
  }
  return { objects, nextToken: isTruncated === 'false' ? undefined : nextToken };
}

const entities: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

function textOf(xml: string, element: string): string | undefined {
  const text = new RegExp(`<${element}>([^<]*)</${element}>`).exec(xml)?.[1];
  return text?.replace(/&(?:(amp|lt|gt|quot|apos)|#(x[\da-fA-F]{1,5}|\d{1,6}));/g, (_, name, number) =>
    name === undefined ? String.fromCodePoint(Number(`0${number}`)) : entities[name]!,
  );
}
