/** The operator imports a file of new documents, and runs the command again if it fails. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runImportCommand } from '../../../src/cli/import.ts';
import { Operator } from '../operator.ts';
import type { Step } from '../steps.ts';

export const step: Step = {
  weight: 1,
  async run(world, random) {
    const { documents, name } = random.pick(world.databases);
    const batch = random.hex(3);
    const writes = [1, 2, 3].map((row) => documents.begin('edit', { _id: `row-${batch}-${row}` }));
    const rows = writes.map(({ id, token }) => JSON.stringify({ _id: id, imported: true, n: 3, [token]: true }));
    const file = join(world.directory, `${batch}.jsonl`);
    writeFileSync(file, rows.join('\n'));
    await Operator.of(world).insist(runImportCommand, random, name, file);
    for (const write of writes) documents.end(write, 'acknowledged');
  },
};
