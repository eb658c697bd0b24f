/**
 * Adds the standard methods that some releases of React Native lack. Tercet calls them on the app's own arrays, signals and blobs,
 * so they cannot be private like those of globals.ts. Each file of the build for React Native imports this one first.
 */

interface BlobReader {
  readonly result: ArrayBuffer;
  readonly error: unknown;
  onload: () => void;
  onerror: () => void;
  readAsArrayBuffer(blob: object): void;
}

const { AbortController, AbortSignal, Blob } = globalThis;

function define(target: object, name: string, value: unknown): void {
  Object.defineProperty(target, name, { value, configurable: true, writable: true });
}

function addIfMissing(target: object, name: string, method: unknown): void {
  if (!(name in target)) define(target, name, method);
}

const namedError = (name: string, message: string) => Object.assign(new Error(message), { name });

addIfMissing(Array.prototype, 'toSorted', function (this: unknown[], compare?: () => number) {
  return Array.from(this).sort(compare);
});

if (!('reason' in AbortSignal.prototype)) {
  const { abort } = AbortController.prototype;
  define(AbortController.prototype, 'abort', function (this: AbortController, reason?: unknown) {
    if (!this.signal.aborted)
      define(this.signal, 'reason', reason ?? namedError('AbortError', 'The operation was aborted.'));
    abort.call(this);
  });
}

addIfMissing(AbortSignal.prototype, 'throwIfAborted', function (this: AbortSignal) {
  if (this.aborted) throw this.reason;
});

addIfMissing(AbortSignal, 'timeout', (ms: number) => {
  const controller = new AbortController();
  setTimeout(() => controller.abort(namedError('TimeoutError', 'The operation timed out.')), ms);
  return controller.signal;
});

addIfMissing(Blob.prototype, 'arrayBuffer', function (this: Blob) {
  return new Promise((resolve, reject) => {
    const reader = new (globalThis as unknown as { FileReader: new () => BlobReader }).FileReader();
    reader.onload = () => resolve(reader.result);
    reader.onerror = () => reject(reader.error);
    reader.readAsArrayBuffer(this);
  });
});
