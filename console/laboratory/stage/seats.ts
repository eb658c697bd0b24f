/**
 * The places of the figures. Replicas stand in a ring, and people in the lower corners, from where they see every replica.
 * Two regions face each other. A seat names only its row, and the browser gives each row the height that its figures need.
 */

import type { LabParticipant } from '../../../simulation/laboratory/setup.ts';

export interface Seat {
  readonly place: LabParticipant;
  readonly row: number;
  /** The middle and the width, in percent of the stage. */
  readonly x: number;
  readonly width: number;
}

/** For each number of replicas, the middles of the seats in each row. */
const wideRings = [
  [],
  [[50]],
  [[25, 75]],
  [[28, 72], [50]],
  [
    [33, 67],
    [33, 67],
  ],
  [[34, 66], [13, 87], [50]],
];
const narrowRings = [[], [[50]], [[22, 78]], [[22, 78], [50]], [[22, 78], [22, 78], []], [[25, 75], [21, 79], [50]]];

export function seatsOf(places: readonly LabParticipant[], isNarrow: boolean): Seat[] {
  const regions = facingRegions(places);
  if (regions.length === 0) return ringSeats(places, isNarrow);
  return regions.flatMap((region, side) => {
    const seats = regionSeats(
      places.filter((place) => place.region === region),
      isNarrow,
    );
    return side === 0 ? seats : seats.map((seat) => ({ ...seat, x: 100 - seat.x }));
  });
}

/** The two regions that hold all places, or none. */
export function facingRegions(places: readonly LabParticipant[]): string[] {
  const regions = [...new Set(places.map(({ region }) => region))];
  return regions.length === 2 && regions.every((region) => region !== undefined) ? regions : [];
}

const isClient = ({ kind }: LabParticipant) => kind === 'client';

function ringSeats(places: readonly LabParticipant[], isNarrow: boolean): Seat[] {
  const replicas = places.filter((place) => !isClient(place));
  const rows = (isNarrow ? narrowRings : wideRings)[replicas.length] ?? [
    ...Array.from({ length: Math.ceil(replicas.length / 2) }, () => [22, 78]),
    [],
  ];
  const ring = rows.flatMap((middles, row) => middles.map((x) => ({ row, x })));
  const [replica, person] = isNarrow ? [39, 26] : [replicas.length > 3 ? 22 : 26, 17];
  const corner = replicas.length < 3 || (isNarrow && replicas.length === 4) ? 23 : person / 2 + 1.5;
  return [
    ...replicas.map((place, index) => ({ place, ...ring[index]!, width: replica })),
    ...places.filter(isClient).map((place, index) => ({
      place,
      row: Math.max(1, rows.length - 1) + (index >> 1),
      x: index % 2 === 0 ? corner : 100 - corner,
      width: isNarrow && replicas.length % 2 === 0 ? replica : person,
    })),
  ];
}

/** The seats of the left region. */
function regionSeats(places: readonly LabParticipant[], isNarrow: boolean): Seat[] {
  const people = places.filter(isClient);
  const replicas = places.filter((place) => !isClient(place));
  if (isNarrow || replicas.length === 1) {
    return [...replicas, ...people].map((place, row) => ({ place, row, x: 23.5, width: isNarrow ? 39 : 30 }));
  }
  return [
    ...replicas.map((place, row) => ({ place, row, x: 33, width: 23 })),
    ...people.map((place, row) => ({ place, row, x: 11, width: 17 })),
  ];
}
