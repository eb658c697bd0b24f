import type { LabParticipant } from '../setup.ts';

/** Nodes n1, n2, … and two people, all near each other. */
export function oneRegion(nodes: number): readonly LabParticipant[] {
  return [
    ...Array.from({ length: nodes }, (_, index): LabParticipant => ({ name: `n${index + 1}`, kind: 'node' })),
    { name: 'minsu', kind: 'client' },
    { name: 'jiyeong', kind: 'client' },
  ];
}

/** Nodes n1, n2, … in these regions, with Minsu in Seoul and Emma in New York. */
export function aroundTheWorld(...regions: readonly string[]): readonly LabParticipant[] {
  return [
    ...regions.map((region, index): LabParticipant => ({ name: `n${index + 1}`, kind: 'node', region })),
    { name: 'minsu', kind: 'client', region: 'seoul' },
    { name: 'emma', kind: 'client', region: 'new-york' },
  ];
}
