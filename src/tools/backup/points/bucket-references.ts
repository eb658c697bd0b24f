/**
 * The attachments that points refer to in a bucket. The writer of points collects them, a restore replaces them by their bytes
 * unless the cluster has them, and `tercet attachments sweep` keeps their objects.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { bucketChunkBytes, readBucketContent } from '../../../storage/objects/content-objects.ts';
import { type ObjectStore, ObjectStoreError } from '../../../storage/objects/object-store.ts';
import { RestoreAttachmentSpool } from '../format/attachment-spool.ts';
import {
  type BackupAttachmentMetadata,
  dataLengthOfAttachment,
  quotedIdOfBackupLine,
} from '../format/line-contents.ts';
import { ArchivedPointError, DamagedPointError, type LocatedBucketContent, type PointContentRow } from './manifest.ts';
import type { PointArchive } from './point-archive.ts';

/** Opens the bucket that a line names, with the operator's settings. @throws OptionsError */
export type AttachmentBucketOpener = (location: string) => ObjectStore;

/** Gives the digests of a content if a restored attachment may refer to it, because the cluster's own bucket has it. */
export type ClusterContentFinder = (
  content: LocatedBucketContent,
) => Promise<{ readonly blob?: string; readonly digest?: string }>;

export const bucketCopyAdvice = '"tercet restore --attachments LOCATION" reads a copy of the bucket.';

interface LineAttachment extends BackupAttachmentMetadata {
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
        `The attachments of the backup are in ${asked}, and need that bucket too. ${message} ${bucketCopyAdvice}`;
      if (error instanceof OptionsError) throw new OptionsError(explain(error));
      if (!(error instanceof ObjectStoreError)) throw error;
      if (error.kind === 'damaged') return error.message;
      throw new ObjectStoreError(error.kind, explain(error));
    }
  }
}

interface ReferenceResolution {
  readonly buckets: AttachmentBucketReader;
  /** Only the references of these documents are resolved. Undefined: all. */
  readonly ids: ReadonlySet<string> | undefined;
  readonly findInCluster?: ClusterContentFinder | undefined;
}

/** Gives the lines of one database for a restore. Each reference gets its `blob`, or gives way to `data` lines or to `lost`. */
export async function* withResolvedBucketReferences(
  lines: AsyncIterable<string>,
  resolution: ReferenceResolution,
): AsyncGenerator<string> {
  /** A line of attachments waits for its leaf, which has the id. */
  let held: ReturnType<typeof parseLineWithReferences>;
  /** The attachments of the present leaf whose bytes have not all been given. */
  let awaited: { readonly attachment: LineAttachment; readonly spool?: RestoreAttachmentSpool }[] = [];
  let givenBytes = 0;
  const discard = async () => {
    for (const { spool } of awaited) await spool?.discard();
    [awaited, givenBytes] = [[], 0];
  };
  try {
    for await (const line of lines) {
      if (line.startsWith('{"data":')) givenBytes += Buffer.byteLength(line.slice('{"data":"'.length, -2), 'base64');
      else if (awaited.length > 0 || givenBytes > 0) await discard();
      if (held !== undefined) {
        const isWanted = resolution.ids?.has(JSON.parse(quotedIdOfBackupLine(line) ?? '""')) ?? true;
        for (const attachment of held.attachments)
          awaited.push(isWanted ? await resolveReference(attachment, resolution) : { attachment });
        yield JSON.stringify({ ...held, attachments: awaited.map(({ attachment }) => attachment) });
      }
      held = parseLineWithReferences(line);
      if (held === undefined) yield line;
      for (; awaited.length > 0; awaited.shift()) {
        const { attachment, spool } = awaited[0]!;
        if (spool !== undefined) yield* dataLinesOf(spool);
        else if (givenBytes < dataLengthOfAttachment(attachment)) break;
        else givenBytes -= dataLengthOfAttachment(attachment);
      }
    }
  } finally {
    await discard();
  }
}

/** Reads the whole content first, because the line before the bytes has to say whether they come. */
async function resolveReference(given: LineAttachment, { buckets, findInCluster }: ReferenceResolution) {
  const { bucket, ...attachment } = given;
  if (bucket === undefined) return { attachment };
  const { blob, digest } = (await findInCluster?.(bucket)) ?? {};
  if (blob !== undefined && digest === attachment.digest) return { attachment: { ...given, blob } };
  const spool = new RestoreAttachmentSpool();
  try {
    const chunks = buckets.read(bucket);
    let next = await chunks.next();
    for (; next.done !== true; next = await chunks.next()) await spool.add(Buffer.from(next.value));
    if (next.value === undefined) return { attachment, spool };
    await spool.discard();
    return { attachment: { ...attachment, lost: next.value } };
  } catch (error) {
    await spool.discard();
    throw error;
  }
}

async function* dataLinesOf(spool: RestoreAttachmentSpool): AsyncGenerator<string> {
  const contents = await spool.toBufferOrBlob();
  for (let at = 0; at < spool.length; at += bucketChunkBytes) {
    const part = contents.slice(at, at + bucketChunkBytes);
    const bytes = part instanceof Blob ? Buffer.from(await part.arrayBuffer()) : part;
    yield `{"data":"${bytes.toString('base64')}"}`;
  }
  await spool.discard();
}
