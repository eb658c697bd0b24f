// A hook of Node's module loader that runs TypeScript. Types become spaces, so the lines and columns of a stack stay right.
import { transformSync } from '@swc/wasm-typescript';

export async function load(url, context, nextLoad) {
  if (!url.endsWith('.ts')) return nextLoad(url, context);
  const { source } = await nextLoad(url, { ...context, format: 'module' });
  const { code } = transformSync(String(source), { mode: 'strip-only', filename: url });
  return { format: 'module', source: code };
}
