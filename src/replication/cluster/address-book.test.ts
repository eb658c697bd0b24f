import { describe, expect, it } from 'vitest';
import { NodeAddressBook, type PeerAddressChanges } from './address-book.ts';

const at = (name: string, port: number) => ({ name, url: `http://127.0.0.1:${port}` });

function open(learned: readonly ReturnType<typeof at>[] = []) {
  const addresses = new NodeAddressBook({ self: 'n1', url: undefined, fixed: [at('n2', 2)], learned });
  const changes: PeerAddressChanges[] = [];
  addresses.onChange((change) => changes.push(change));
  return { addresses, changes };
}

describe('addresses of nodes', () => {
  it('are those that an operator named, wherever the group believes them to be', () => {
    const { addresses, changes } = open();
    addresses.setMembers([at('n1', 1), at('n2', 99), at('n4', 4), { name: 'n5' }]);
    expect(addresses.peers()).toEqual(expect.arrayContaining([at('n2', 2), at('n4', 4)]));
    expect(addresses.peers()).toHaveLength(2);
    expect(changes).toEqual([{ added: [at('n4', 4)], removed: [] }]);
  });

  it('follow a member that moves, and forget one that leaves', () => {
    const { addresses, changes } = open();
    addresses.setMembers([at('n4', 4)]);
    addresses.setMembers([at('n4', 5)]);
    addresses.setMembers([at('n4', 5)]);
    addresses.setMembers([]);
    expect(changes.slice(1)).toEqual([
      { added: [at('n4', 5)], removed: [] },
      { added: [], removed: [at('n4', 5)] },
    ]);
  });

  it('are those of the cluster to join until there are members', () => {
    const { addresses } = open([at('n1', 1), at('n7', 7)]);
    expect(addresses.urlOf('n7')).toBe(at('n7', 7).url);
    addresses.setMembers([at('n1', 1), at('n3', 3)]);
    expect(addresses.peers().map(({ name }) => name)).toEqual(['n3', 'n2']);
  });

  it('stay those of the cluster to join for a member whose address is not in the log yet', () => {
    const { addresses } = open([at('n7', 7), at('n8', 8)]);
    addresses.setMembers([at('n1', 1), { name: 'n7' }]);
    expect(addresses.peers()).toEqual([at('n7', 7), at('n2', 2)]);
  });

  it('are learned from a node that dials only while this one joins, or if other members have named it', () => {
    const { addresses } = open([at('n7', 7)]);
    const names = () => addresses.peers().map(({ name }) => name);
    addresses.recordInboundPeer(at('n8', 8));
    addresses.setMembers([at('n7', 7)]);
    expect(names()).toEqual(['n7', 'n8', 'n2']);
    addresses.setMembers([at('n1', 1), at('n7', 7)]);
    addresses.expectMembers(['n1', 'n7', 'n9']);
    for (const unknownPeer of [at('n8', 8), at('n9', 9)]) addresses.recordInboundPeer(unknownPeer);
    expect(names()).toEqual(['n7', 'n9', 'n2']);
    addresses.expectMembers([]);
    expect(names()).toEqual(['n7', 'n2']);
  });

  it('tell apart who may hold documents: members, this node among them, but no witness and nobody invited', () => {
    const { addresses } = open();
    addresses.invite(at('n4', 4));
    const members = [
      { ...at('n1', 1), kind: 'voter' },
      { ...at('n2', 2), kind: 'witness' },
    ] as const;
    addresses.setMembers(members);
    const nodes = addresses.replicaNodes();
    expect(nodes).toEqual(['n1']);
    addresses.setMembers([...members]);
    expect(addresses.replicaNodes()).toBe(nodes);
  });

  it('last for nodes that a forced membership went on without, unless somebody says where they are now', () => {
    const { addresses } = open();
    addresses.setMembers([at('n1', 1)], [at('n3', 3), at('n4', 4)]);
    expect([addresses.urlOf('n3'), addresses.urlOf('n4')]).toEqual([at('n3', 3).url, at('n4', 4).url]);
    expect([addresses.operatorGivenUrlOf('n3'), addresses.operatorGivenUrlOf('n2')]).toEqual([
      undefined,
      at('n2', 2).url,
    ]);
    expect(addresses.replicaNodes()).toEqual(['n1']);
    addresses.invite(at('n3', 33));
    expect(addresses.urlOf('n3')).toBe(at('n3', 33).url);
    addresses.setMembers([at('n1', 1), at('n3', 33)]);
    expect(addresses.peers().map(({ name }) => name)).toEqual(['n3', 'n2']);
  });

  it('last for an invited node until it is a member, or nothing came of it', () => {
    const { addresses } = open();
    addresses.invite(at('n4', 4));
    expect(addresses.urlOf('n4')).toBe(at('n4', 4).url);
    addresses.withdrawInvitation('n4');
    expect(addresses.urlOf('n4')).toBeUndefined();
    addresses.invite(at('n5', 5));
    addresses.setMembers([at('n5', 5)]);
    addresses.setMembers([at('n6', 6)]);
    expect(addresses.urlOf('n5')).toBeUndefined();
  });

  it('of the node itself is what it was told, or where it listens', () => {
    const { addresses } = open();
    addresses.setListeningUrl('http://127.0.0.1:1');
    addresses.setListeningUrl('http://127.0.0.1:9');
    expect(addresses.urlOf('n1')).toBe('http://127.0.0.1:1');
  });
});
