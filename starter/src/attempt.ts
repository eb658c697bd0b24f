/** Runs the actions of a person, and keeps the reason of the last failure for the page to show. */

import { useState } from 'react';

export function useAttempt() {
  const [problem, setProblem] = useState('');
  async function attempt(action: () => Promise<unknown>) {
    setProblem('');
    try {
      await action();
    } catch (error) {
      const { reason, message } = error as Error & { reason?: string };
      setProblem(reason ?? message);
    }
  }
  return { attempt, problem };
}
