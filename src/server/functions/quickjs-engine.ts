/** Loads the QuickJS engine (WebAssembly) that all sandboxes of an index thread or a function thread share. */

import {
  newQuickJSWASMModuleFromVariant,
  newVariant,
  type QuickJSSyncVariant,
  type QuickJSWASMModule,
} from 'quickjs-emscripten-core';
import { exitThreadOutOfMemory } from '../../core/runtime/thread-server.ts';

export type QuickJsEngine = QuickJSWASMModule;

/** Node's types lack WebAssembly. */
declare const WebAssembly: {
  Memory: new (pages: {
    initial: number;
    maximum: number;
  }) => { readonly buffer: ArrayBuffer; grow(pages: number): number };
};

const pageBytes = 65_536;
/** As this build of QuickJS declares its memory. */
const pages = { initial: 256, maximum: 32_768 };

/**
 * Only for threads that run functions: it changes `Date` of the calling thread, and ends that thread when the engine outgrows
 * `bytesMax`. This build of QuickJS does not add up the sizes of its allocations, so its own limit stops only a single large one, or
 * millions of small ones. Refusing more memory would fail the next user's function, and WebAssembly never gives memory back.
 */
export async function loadQuickJsEngine(bytesMax: number): Promise<QuickJsEngine> {
  // Functions run in UTC, so that a view has the same rows on every node. The engine learns its time zone from this method alone,
  // and Node.js cannot give a thread a time zone of its own.
  Date.prototype.getTimezoneOffset = () => 0;
  const wasmMemory = new WebAssembly.Memory(pages);
  const grow = wasmMemory.grow.bind(wasmMemory);
  wasmMemory.grow = (added) =>
    wasmMemory.buffer.byteLength + added * pageBytes > bytesMax ? exitThreadOutOfMemory() : grow(added);
  const { default: variant } = await import('@jitl/quickjs-wasmfile-release-sync');
  // The package's types describe its CommonJS form.
  return newQuickJSWASMModuleFromVariant(newVariant(variant as unknown as QuickJSSyncVariant, { wasmMemory }));
}
