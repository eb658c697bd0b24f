/** Holds one document's attachments in memory or a temporary file, so that a restore can read them again. */

import { openAsBlob } from 'node:fs';
import { appendFile, mkdtemp, readdir, rm } from 'node:fs/promises';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { OptionsError } from '../../../core/config/config.ts';
import { systemErrorCodeOf } from '../../../storage/store/data-directory.ts';

/** Longer contents get a request of their own, which is not JSON. */
const inlineBytesMax = 3_000_000;
/** Longer contents wait in a temporary file. */
const heldBytesMax = 16_000_000;

/** Containers may share a temporary directory, and the id of a process means nothing in another one. */
const directoryPrefix = () => `tercet-attachment-${process.getuid?.() ?? ''}-${hostname()}-`;

/** A Blob needs a file with a name, so a restore that is killed leaves that file. The next restore removes it. */
export async function removeAbandonedAttachmentSpools(): Promise<void> {
  const prefix = directoryPrefix();
  // A restore that needs the directory reports what is wrong with it.
  for (const name of await readdir(tmpdir()).catch(() => [])) {
    const pid = name.startsWith(prefix) ? /^(\d+)-\w{6}$/.exec(name.slice(prefix.length))?.[1] : undefined;
    if (pid !== undefined && hasEnded(Number(pid))) await rm(join(tmpdir(), name), { recursive: true, force: true });
  }
}

function hasEnded(pid: number): boolean {
  try {
    return !process.kill(pid, 0);
  } catch (error) {
    return systemErrorCodeOf(error) === 'ESRCH';
  }
}

export class RestoreAttachmentSpool {
  length = 0;
  #held: Buffer<ArrayBuffer>[] = [];
  #heldBytes = 0;
  #directory: string | undefined;

  /** @throws OptionsError */
  async add(bytes: Buffer): Promise<void> {
    this.length += bytes.length;
    this.#held.push(bytes as Buffer<ArrayBuffer>);
    this.#heldBytes += bytes.length;
    if (this.#heldBytes <= heldBytesMax) return;
    try {
      this.#directory ??= await mkdtemp(join(tmpdir(), `${directoryPrefix()}${process.pid}-`));
      await appendFile(join(this.#directory, 'contents'), Buffer.concat(this.#held));
    } catch (cause) {
      await this.discard();
      throw new OptionsError(
        `Cannot keep an attachment in ${tmpdir()}: ${(cause as Error).message}. TMPDIR names another directory.`,
      );
    }
    this.#held = [];
    this.#heldBytes = 0;
  }

  /** A Blob can be read until {@link discard}. */
  async toBufferOrBlob(): Promise<Buffer | Blob> {
    if (this.#directory !== undefined)
      return new Blob([await openAsBlob(join(this.#directory, 'contents')), ...this.#held]);
    return this.#heldBytes > inlineBytesMax ? new Blob(this.#held) : Buffer.concat(this.#held);
  }

  async discard(): Promise<void> {
    if (this.#directory !== undefined) await rm(this.#directory, { recursive: true, force: true });
  }
}
