#!/usr/bin/env node
// The `tercet` command. It is there before anything is built, because npx links the commands of a checkout when it is first
// asked for one, and never looks again: what was missing then would be "not found" for ever.
// An old Node has to be able to read this file, to be told that it is too old.
import { existsSync, readFileSync } from 'node:fs';

const main = new URL('../dist/src/main.js', import.meta.url);
const manifest = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
const needed = manifest.engines.node.replace('>=', '');

if (Number.parseInt(process.versions.node, 10) < Number(needed)) {
  end(`this is Node ${process.versions.node}, and Tercet needs Node ${needed} or newer.`);
} else if (existsSync(main)) {
  import(main);
} else if (/[/\\]node_modules[/\\]/.test(main.pathname)) {
  end('npm installed this package without building it: install it again with --ignore-scripts=false.');
} else {
  end('nothing is built yet: run "npm start" or "npm run build" first.');
}

function end(message) {
  process.stderr.write(`tercet: ${message}\n`);
  process.exitCode = 1;
}
