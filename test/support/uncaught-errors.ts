/** Returns the errors that nothing caught while `work` ran. Without this function they would end the test process. */
export async function uncaughtErrorsDuring(work: () => Promise<void>): Promise<readonly unknown[]> {
  const uncaught: unknown[] = [];
  const listeners = process.listeners('uncaughtException');
  const listen = (error: unknown) => uncaught.push(error);
  process.removeAllListeners('uncaughtException');
  process.on('uncaughtException', listen);
  try {
    await work();
  } finally {
    process.off('uncaughtException', listen);
    for (const listener of listeners) process.on('uncaughtException', listener);
  }
  return uncaught;
}
