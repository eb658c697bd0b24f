/** The members of a run, which of them reach each other, and the logs on which they agree. */

import { BootstrapDisk, type BootstrapReplica, type CatalogEntry, type RegionGroup } from './model.ts';

export class BootstrapMachine {
  readonly name: string;
  /** See `--region`. */
  region: string | undefined;
  disk = new BootstrapDisk();
  isUp = false;
  /** Machines that are cut off reach only each other. */
  isCutOff = false;

  constructor(name: string, region: string | undefined) {
    this.name = name;
    this.region = region;
  }
}

export class BootstrapCluster {
  readonly machines: BootstrapMachine[] = [];
  readonly catalog: CatalogEntry[] = [];

  /** The machine itself is among them. */
  reachedBy({ isCutOff }: BootstrapMachine): readonly BootstrapMachine[] {
    return this.machines.filter((other) => other.isUp && other.isCutOff === isCutOff);
  }

  hasLeader(machine: BootstrapMachine): boolean {
    return this.reachedBy(machine).length * 2 > this.machines.length;
  }

  /** The group of the machine's region, if a member of it answers. */
  groupNear(machine: BootstrapMachine): RegionGroup | undefined {
    const groups = this.reachedBy(machine).map(({ disk }) => disk.region?.group);
    return groups.find((group) => group !== undefined && group.region === machine.region);
  }

  /** Brings the log of a group to the members in reach, with one more entry if given. Returns their disks; undefined: too few. */
  agree(
    machine: BootstrapMachine,
    { log, members }: RegionGroup,
    entry?: BootstrapReplica,
  ): readonly BootstrapDisk[] | undefined {
    const disks = this.reachedBy(machine).flatMap(({ disk, name }) => (members.get(name) === disk ? [disk] : []));
    if (disks.length * 2 <= members.size) return undefined;
    if (entry !== undefined) log.push(entry);
    for (const { region } of disks) region!.received = log.length;
    return disks;
  }
}
