/** Leaves out steps of a failing plan for as long as it breaks the same promise. */

import type { Plan } from '../plan.ts';

/** Tries to drop halves, then quarters, and at last single steps. A dropped step leaves its delay to the next one. */
export async function shorten(plan: Plan, stillFails: (shorter: Plan) => Promise<boolean>): Promise<Plan> {
  let { steps } = plan;
  for (let size = Math.ceil(steps.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let end = steps.length; end > 0; end -= size) {
      const start = Math.max(0, end - size);
      const delayMs = steps.slice(start, end + 1).reduce((sum, step) => sum + step.delayMs, 0);
      const later = steps.slice(end).map((step, at) => (at === 0 ? { ...step, delayMs } : step));
      const shorter = [...steps.slice(0, start), ...later];
      if (shorter.length > 0 && (await stillFails({ ...plan, steps: shorter }))) steps = shorter;
    }
  }
  return { ...plan, steps };
}
