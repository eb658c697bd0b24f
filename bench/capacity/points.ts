/** `tercet backup --every` runs beside one node. The store's log of requests shows what each point costs. */

import { once } from 'node:events';
import type { S3Mock, S3MockRequest } from '../../test/support/s3-mock.ts';
import { until } from '../clusters/cluster.ts';
import { tercetCommand } from '../clusters/tercet.ts';
import { countDocuments, database, loadDocuments, requestJson } from '../database-requests.ts';
import { startProcess, stopProcess } from '../processes.ts';
import type { BenchSettings } from '../settings.ts';
import type { RunningNode } from '../systems.ts';
import { documentId, documentText } from '../workloads.ts';
import type { CapacityFigures } from './rows.ts';

const changedDocuments = 100;
const pointSecondsMax = 60;

interface PointCost {
  readonly bytes: number;
  readonly requests: number;
}

/** A point ends with its manifest. */
function costsOfPoints(log: readonly S3MockRequest[]): readonly PointCost[] {
  const ends = log.flatMap(({ action, key }, at) => (action === 'put' && key.endsWith('.manifest') ? at + 1 : []));
  return ends.map((end, number) => {
    const requests = log.slice(ends[number - 1] ?? 0, end);
    return { bytes: requests.reduce((sum, { bytes }) => sum + bytes, 0), requests: requests.length };
  });
}

async function changeDocuments({ url }: RunningNode): Promise<void> {
  const keys = Array.from({ length: changedDocuments }, (_, index) => documentId('d', index));
  const { rows } = (await requestJson(`${url}/${database}/_all_docs`, 'POST', { keys })) as {
    rows: readonly { id: string; value: { rev: string } }[];
  };
  const docs = rows.map(({ id, value }, index) => ({ ...JSON.parse(documentText(id, index + 1)), _rev: value.rev }));
  await requestJson(`${url}/${database}/_bulk_docs`, 'POST', { docs });
}

export async function measurePoints(
  { backedUpDocuments }: BenchSettings,
  directory: string,
  { node, store }: { readonly node: RunningNode; readonly store: S3Mock },
): Promise<CapacityFigures> {
  const run = (name: string, ...flags: readonly string[]) => {
    const argv = [name, `s3://${store.bucket}/backups`, '--url', node.url, ...store.flags, ...flags];
    const { command, parameters } = tercetCommand(argv, directory);
    return startProcess(command, parameters, { cwd: directory, env: { ...process.env, ...store.environment } });
  };
  await requestJson(`${node.url}/${database}`, 'PUT');
  await loadDocuments(node, 'd', backedUpDocuments);
  const backup = run('backup', '--every', '1s');
  const point = (index: number) =>
    until(`there is point ${index + 1}`, async () => costsOfPoints(store.requests)[index], pointSecondsMax).catch(
      (error: Error) => Promise.reject(new Error(`${error.message}; printed was:\n${backup.printed()}`)),
    );
  const figures: CapacityFigures = {};
  const note = (kind: 'full' | 'idle' | 'changed', { bytes, requests }: PointCost) => {
    figures[`point-${kind}-bytes`] = bytes;
    figures[`point-${kind}-requests`] = requests;
  };
  try {
    note('full', await point(0));
    note('idle', await point(2));
    const first = costsOfPoints(store.requests).length;
    await changeDocuments(node);
    // The point that is under way may lack the changes, and the one after it has them for certain.
    await point(costsOfPoints(store.requests).length + 1);
    const since = costsOfPoints(store.requests).slice(first);
    note('changed', since.toSorted((one, other) => other.bytes - one.bytes)[0]!);
  } finally {
    await stopProcess(backup.child);
  }

  const startedAt = performance.now();
  const restore = run('restore', '--at', new Date().toISOString(), '--database', database, '--as', 'restored');
  const [code] = await once(restore.child, 'close');
  figures['point-restore'] = (performance.now() - startedAt) / 1_000;
  if (code !== 0 || (await countDocuments(`${node.url}/restored`)) !== backedUpDocuments)
    throw new Error(`the restore failed or lacks documents; printed was:\n${restore.printed()}`);
  return figures;
}
