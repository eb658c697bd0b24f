// A hook of Node's module loader. Devices load Yjs on demand, and the loader's thread answers in any order. No function
// can replace `import()`, so the hook passes it to `importInTurn`, which outside-work.ts defines during a run.
export async function load(url, context, nextLoad) {
  const loaded = await nextLoad(url, context);
  if (!/\/src\/.*\.ts$/.test(url)) return loaded;
  const inTurn = '(globalThis.importInTurn?.(() => $&) ?? $&)';
  return { ...loaded, source: String(loaded.source).replace(/\bimport\(['"]\.[\w./-]+['"]\)/g, inTurn) };
}
