/**
 * Runs the bundled `tercet` with the bytecode that V8 compiled for an earlier process. `build.ts` puts this file beside the
 * bundle, and runs it once with `KEEP_COMPILED`, which only leaves that code there.
 */

const { readFileSync, writeFileSync } = require('node:fs');
const { join } = require('node:path');
const { setFlagsFromString } = require('node:v8');
const { constants, Script } = require('node:vm');

const bundle = join(__dirname, 'bundle.cjs');
const compiled = join(__dirname, 'bundle.compiled');

function compile(cachedData) {
  const source = readFileSync(bundle, 'latin1').replace(/^#!.*/, '');
  return new Script(`(function (require, module, __filename, __dirname) {${source}\n})`, {
    filename: bundle,
    cachedData,
    importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
  });
}

if (process.env.KEEP_COMPILED === undefined) {
  const script = compile(readFileSync(compiled));
  // As in vitest.config.ts, but only now, or V8 would refuse the bytecode. A node whose pauses are measured runs as in production.
  if (process.env.SPARE_INLINING && !process.env.MAIN_THREAD_STRETCHES) setFlagsFromString('--no-turbo-inlining');
  script.runInThisContext()(require, module, bundle, __dirname);
} else {
  // V8 compiles a function at its first call, so each node would compile most of them again.
  setFlagsFromString('--no-lazy');
  const script = compile();
  // V8 takes the code only from a process with the same flags.
  setFlagsFromString('--lazy');
  writeFileSync(compiled, script.createCachedData());
}
