// Builds the console. Each file gets a compressed twin, so that a node spends no time on compressing.
import { readFileSync, writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { buildPages } from './pages.mjs';

buildPages({
  folder: 'console',
  title: 'the console',
  imports: ['examples/shared', 'simulation', 'src'],
  finish(files) {
    for (const file of files) writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
  },
});
