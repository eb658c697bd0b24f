/**
 * Limits how many bytes of request bodies a node holds in memory, for all requests together.
 *
 * Each body has its own limit, but a few dozen unfinished bodies could still fill the memory. When there is no room left, the
 * body whose sender has been silent for longest is refused. So clients that open many requests and send nothing lose before
 * those that send. Small bodies are left out; connectionsMax bounds them.
 */

import { failure, type TercetError } from '../../errors.ts';

/** Smaller bodies are not counted: most requests are so small, and the buffers of their sockets hold as much anyway. */
const smallBytesMax = 16_384;
const retryAfterSeconds = 1;

/** The memory of one request's body. */
export interface BodyShare {
  /** Reports the present number of bytes. Calls `giveUp` of the bodies that have to make room, which may be this one. */
  holds(bytes: number): void;
  /** Marks the body as complete: it cannot be refused for lack of room any more. */
  complete(): void;
  release(): void;
}

interface Holding {
  bytes: number;
  readonly giveUp: (error: TercetError) => void;
}

export class BodyMemory {
  readonly #bytesMax: number;
  #bytes = 0;
  /** Incomplete bodies; those whose senders have been silent for longest come first. */
  readonly #arriving = new Set<Holding>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** @param giveUp ends the reading of this body, whose share is then released */
  share(giveUp: (error: TercetError) => void): BodyShare {
    const holding: Holding = { bytes: 0, giveUp };
    return {
      holds: (bytes) => {
        if (bytes <= smallBytesMax) return;
        this.#arriving.delete(holding);
        this.#arriving.add(holding);
        this.#hold(holding, bytes);
        this.#makeRoom();
      },
      complete: () => this.#arriving.delete(holding),
      release: () => this.#release(holding),
    };
  }

  /** Counts bytes that are needed at once. @throws TercetError `service_unavailable` */
  take(bytes: number): BodyShare {
    let refused: TercetError | undefined;
    const share = this.share((error) => {
      refused = error;
    });
    share.holds(bytes);
    share.complete();
    if (refused !== undefined) throw refused;
    return share;
  }

  #hold(holding: Holding, bytes: number): void {
    this.#bytes += bytes - holding.bytes;
    holding.bytes = bytes;
  }

  #makeRoom(): void {
    for (const silent of this.#arriving) {
      if (this.#bytes <= this.#bytesMax) return;
      this.#release(silent);
      silent.giveUp(noRoom());
    }
  }

  #release(holding: Holding): void {
    this.#arriving.delete(holding);
    this.#hold(holding, 0);
  }
}

function noRoom(): TercetError {
  const reason = 'The node is busy with other large requests. Nothing was written; try again.';
  return failure('service_unavailable', reason, { retryAfterSeconds });
}
