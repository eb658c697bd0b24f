/**
 * The attachments that points refer to in a bucket. The writer of points collects them, a restore replaces them by their bytes,
 * and `tercet attachments sweep` keeps their objects.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { readBucketContent } from '../../../storage/objects/content-objects.ts';
import { type ObjectStore, ObjectStoreError } from '../../../storage/objects/object-store.ts';
import { quotedIdOfBackupLine } from '../format/line-contents.ts';
import { ArchivedPointError, DamagedPointError, type LocatedBucketContent, type PointContentRow } from './manifest.ts';
import type { PointArchive } from './point-archive.ts';

/** Opens the bucket that a line names, with the operator's settings. @throws OptionsError */
export type AttachmentBucketOpener = (location: string) => ObjectStore;

const copyAdvice = '"tercet restore --attachments LOCATION" reads a copy of the bucket.';

interface LineAttachment {
  readonly name: string;
  readonly length: number;
  readonly bucket?: LocatedBucketContent;
}

/** Undefined unless the line has an attachment in a bucket. */
function parseLineWithReferences(line: string): { readonly attachments: readonly LineAttachment[] } | undefined {
  if (!line.startsWith('{"attachments":') || !line.includes('"bucket":')) return undefined;
  const parsed = JSON.parse(line) as { readonly attachments: readonly LineAttachment[] };
  return parsed.attachments.some(({ bucket }) => bucket !== undefined) ? parsed : undefined;
}

export function bucketReferencesOfLine(database: string, line: string): PointContentRow[] {
  const attachments = parseLineWithReferences(line)?.attachments ?? [];
  return attachments.flatMap(({ bucket, name }) => (bucket === undefined ? [] : [[database, name, bucket] as const]));
}

/** @throws ObjectStoreError, `damaged` when some references cannot be read */
export async function* readBucketReferences(archive: PointArchive): AsyncGenerator<PointContentRow> {
  for (const chain of archive.chains) {
    try {
      const { damage, manifests } = await archive.readChain(chain);
      if (damage !== undefined) throw damage;
      for await (const [, rows] of archive.readTables(manifests, ({ contents }) => contents)) yield* rows;
    } catch (error) {
      if (!(error instanceof DamagedPointError)) throw error;
      const { location } = archive.store;
      throw new ObjectStoreError(
        'damaged',
        `The backup in ${location} is ${error instanceof ArchivedPointError ? 'archived' : 'damaged'}: ${error.message} Put that object back, or wait until its chain expires. To give the chain up now, run the backup with --full, and then delete the objects of the points ${chain.first} to ${chain.last}.`,
      );
    }
  }
}

/** Reads contents from the buckets that they name. Its errors say that the attachments need the bucket, and not the points. */
export class AttachmentBucketReader {
  readonly #open: AttachmentBucketOpener;
  readonly #stores = new Map<string, ObjectStore>();

  constructor(open: AttachmentBucketOpener) {
    this.#open = open;
  }

  /** @returns the reason when an object is lost or changed; the bytes then end early */
  async *read(content: LocatedBucketContent): AsyncGenerator<Uint8Array, string | undefined> {
    const { location } = content;
    try {
      const store = this.#stores.get(location) ?? this.#open(location);
      this.#stores.set(location, store);
      yield* readBucketContent(store, content);
      return undefined;
    } catch (error) {
      const asked = this.#stores.get(location)?.location ?? location;
      const explain = ({ message }: Error) =>
        `The attachments of the backup are in ${asked}, and need that bucket too. ${message} ${copyAdvice}`;
      if (error instanceof OptionsError) throw new OptionsError(explain(error));
      if (!(error instanceof ObjectStoreError)) throw error;
      if (error.kind === 'damaged') return error.message;
      throw new ObjectStoreError(error.kind, explain(error));
    }
  }
}

/**
 * Gives the lines of one database with `data` lines in place of the references. A leaf with a lost attachment stays short, so a
 * restore passes over it, and a `lacks` line at the end names its document.
 * @param ids only these documents get their bytes; undefined: all
 */
export async function* withBucketContentsInline(
  database: string,
  lines: AsyncIterable<string>,
  { buckets, ids }: { readonly buckets: AttachmentBucketReader; readonly ids: ReadonlySet<string> | undefined },
): AsyncGenerator<string> {
  const lacks: string[] = [];
  /** The attachments of the present leaf whose bytes have not all been given. */
  let awaited: LineAttachment[] = [];
  let [id, givenBytes] = ['', 0];
  for await (const line of lines) {
    const parsed = parseLineWithReferences(line);
    if (parsed !== undefined) {
      [awaited, id, givenBytes] = [[...parsed.attachments], '', 0];
      yield JSON.stringify({ ...parsed, attachments: awaited.map(({ bucket: _, ...rest }) => rest) });
      continue;
    }
    yield line;
    if (awaited.length === 0) continue;
    if (line.startsWith('{"data":')) givenBytes += Buffer.byteLength(line.slice('{"data":"'.length, -2), 'base64');
    else if (line.startsWith('{"doc":') && id === '') id = JSON.parse(quotedIdOfBackupLine(line)!) as string;
    else awaited = [];
    while (awaited.length > 0 && (awaited[0]!.bucket !== undefined || givenBytes >= awaited[0]!.length)) {
      const { bucket, length, name } = awaited.shift()!;
      if (bucket === undefined) givenBytes -= length;
      if (bucket === undefined || ids?.has(id) === false) continue;
      const chunks = buckets.read(bucket);
      let next = await chunks.next();
      for (; next.done !== true; next = await chunks.next())
        yield `{"data":"${Buffer.from(next.value).toString('base64')}"}`;
      if (next.value !== undefined)
        lacks.push(
          `the document ${JSON.stringify(id)} of ${database}, whose attachment ${JSON.stringify(name)} is lost: ${next.value} ${copyAdvice}`,
        );
    }
  }
  for (const what of lacks) yield JSON.stringify({ lacks: what, database });
}
