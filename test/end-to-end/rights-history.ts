/** The rights of one shared database as the manual describes them, and a search for an order that explains what clients saw. */

export const rights = ['none', 'read', 'write', 'manage'] as const;
export type Right = (typeof rights)[number];

export interface Rights {
  readonly people: Readonly<Record<string, Right>>;
  /** An invitation that has ended stays, with 0 uses. */
  readonly invitations: Readonly<Record<string, { readonly right: Right; readonly uses: number }>>;
}

export type Change = { readonly by: string } & (
  | { readonly kind: 'invite'; readonly secret: string; readonly right: Right; readonly uses: number }
  | { readonly kind: 'withdraw' | 'join'; readonly secret: string }
  | { readonly kind: 'set'; readonly name: string; readonly right: Right }
);

/** `sent` and `answered` are ticks of one counter. A change without a status may happen at any later time, or never. */
export type Step = { readonly sent: number; readonly answered: number } & (
  | { readonly change: Change; readonly status: number | undefined }
  | { readonly seen: Rights }
);

const isAtLeast = (right: Right, other: Right) => rights.indexOf(right) >= rights.indexOf(other);
const without = <Value>(all: Readonly<Record<string, Value>>, name: string) =>
  Object.fromEntries(Object.entries(all).filter(([each]) => each !== name));
const ending = ({ invitations }: Rights, ends: (right: Right) => boolean) =>
  Object.fromEntries(
    Object.entries(invitations).map(([secret, { right, uses }]) => [secret, { right, uses: ends(right) ? 0 : uses }]),
  );

function after(state: Rights, change: Change): readonly [status: number, state: Rights] {
  const { invitations, people } = state;
  const own = people[change.by] ?? 'none';
  if (change.kind === 'set') return afterSetting(state, change);
  const known = invitations[change.secret];
  const open = known?.uses ? known : undefined;
  const having = (right: Right, uses: number) => ({ ...invitations, [change.secret]: { right, uses } });
  if (change.kind === 'join') {
    if (isAtLeast(own, open?.right ?? 'read')) return [200, state];
    if (open === undefined) return [403, state];
    const joined = { ...people, [change.by]: open.right };
    return [200, { people: joined, invitations: having(open.right, open.uses - 1) }];
  }
  if (own !== 'manage') return [403, state];
  if (change.kind !== 'invite') return [200, open ? { people, invitations: having(open.right, 0) } : state];
  return [201, known ? state : { people, invitations: having(change.right, change.uses) }];
}

function afterSetting(state: Rights, { by, name, right }: Change & { kind: 'set' }): ReturnType<typeof after> {
  const before = state.people[name] ?? 'none';
  const isLowered = isAtLeast(before, right);
  if (state.people[by] !== 'manage' && !(by === name && isLowered)) return [403, state];
  if (before === right && by === name) return [200, state];
  if (before === right) {
    const invitations = ending(state, (given) => !isAtLeast(right, given));
    return [right === 'none' ? 404 : 200, { ...state, invitations }];
  }
  if (before === 'none') return [404, state];
  const people = right === 'none' ? without(state.people, name) : { ...state.people, [name]: right };
  if (!Object.values(people).includes('manage')) return [409, state];
  const endsInvitations = isLowered && state.people[by] === 'manage';
  return [200, { people, invitations: ending(state, () => endsInvitations) }];
}

/** The part that `_people` shows. */
function textOf({ invitations, people }: Rights): string {
  const open = Object.entries(invitations).flatMap(([secret, { right, uses }]) =>
    uses > 0 ? [[secret, right, uses]] : [],
  );
  return JSON.stringify([Object.entries(people).sort(), open.sort()]);
}

/** Whether the steps have one order in which the model gives each answer, and no step comes before one that had ended earlier. */
export function isExplained(start: Rights, steps: readonly Step[]): boolean {
  const isOpen = (step: Step) => 'change' in step && step.status === undefined;
  const tried = new Set<string>();
  function next(state: Rights, step: Step): Rights | undefined {
    if ('seen' in step) return textOf(step.seen) === textOf(state) ? state : undefined;
    const [status, changed] = after(state, step.change);
    return (isOpen(step) ? changed !== state : status === step.status) ? changed : undefined;
  }
  function search(state: Rights, left: readonly Step[]): boolean {
    const due = Math.min(...left.filter((step) => !isOpen(step)).map(({ answered }) => answered));
    if (due === Number.POSITIVE_INFINITY) return true;
    const key = textOf(state) + Object.keys(state.invitations).sort() + left.map(({ sent }) => sent);
    if (tried.has(key)) return false;
    tried.add(key);
    return left.some((step) => {
      const changed = step.sent < due ? next(state, step) : undefined;
      return (
        changed !== undefined &&
        search(
          changed,
          left.filter((other) => other !== step),
        )
      );
    });
  }
  return search(
    start,
    steps.toSorted((one, other) => Number(isOpen(one)) - Number(isOpen(other))),
  );
}
