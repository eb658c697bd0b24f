/** Three voters and a learner. A client reads at the learner, and the leader's processor time is divided among the reads. */

import { join } from 'node:path';
import { local, startAll, until } from '../clusters/cluster.ts';
import { newMembers, prepare, programOf, tercetCommand } from '../clusters/tercet.ts';
import { requestJson } from '../database-requests.ts';
import { cpuMicroseconds, load } from '../processes.ts';
import type { BenchSettings } from '../settings.ts';
import { groupDatabase } from '../wires/http.ts';
import type { CapacityFigures } from './rows.ts';

export async function measureLearnerReads(settings: BenchSettings, directory: string): Promise<CapacityFigures> {
  const members = await newMembers(4);
  const [voters, learner] = [members.slice(0, 3), members[3]!];
  const listen = ['--listen', `127.0.0.1:${learner.port}`, '--data', join(directory, learner.name)];
  const joining = tercetCommand(['serve', '--node', learner.name, ...listen, '--join', voters[0]!.url], directory);
  const cluster = await startAll(
    voters.map((voter) => programOf(voter, voters, directory)),
    () => prepare(voters, 'strategy=single-leader'),
  );
  const replica = await startAll([joining], () => requestJson(`${learner.url}/livez`));
  try {
    const leader = cluster.found;
    await requestJson(`${leader.url}/_cluster/nodes`, 'POST', {
      name: learner.name,
      url: learner.url,
      kind: 'learner',
    });
    const written = await fetch(`${leader.url}/${groupDatabase}/note`, { method: 'PUT', body: '{}' });
    await until('the learner has the document', () => requestJson(`${learner.url}/${groupDatabase}/note`), 30);
    const reads = {
      linearizable: { path: 'note' },
      session: { path: 'note?consistency=session', header: `Tercet-After: ${written.headers.get('tercet-position')}` },
      bounded: { path: 'note?consistency=bounded&max_staleness_ms=1000' },
      eventual: { path: 'note?consistency=eventual' },
    };
    const leaderCpu = () => cpuMicroseconds(cluster.pids[voters.indexOf(leader)]!) ?? Number.NaN;
    const leaderMicrosecondsPerRead = async (level: keyof typeof reads, connections: number) => {
      const before = leaderCpu();
      const { requests } = await load({
        address: local(learner.port),
        database: groupDatabase,
        load: { kind: 'path', ...reads[level] },
        connections,
        warmUpSeconds: 0,
        secondsMax: settings.secondsPerMeasurement / 2,
        requestsMax: Number.MAX_SAFE_INTEGER,
        firstIndex: 0,
      });
      return (leaderCpu() - before) / requests;
    };
    // These two only warm the nodes up.
    for (const connections of [32, 1]) await leaderMicrosecondsPerRead('linearizable', connections);
    const figures: CapacityFigures = {};
    for (const level of Object.keys(reads) as (keyof typeof reads)[])
      for (const connections of [1, 32] as const)
        figures[`learner-${level}-${connections}`] = await leaderMicrosecondsPerRead(level, connections);
    return figures;
  } finally {
    await Promise.all([cluster.stop(), replica.stop()]);
  }
}
