/** Turns SIGTERM, Ctrl-C and the like into one graceful shutdown for the commands `tercet serve` and `tercet dev`. */

/**
 * Calls back once when the process is asked to stop: by SIGTERM, by Ctrl-C, by a closed terminal, or because the
 * process that started it with a channel has ended. An orphan would keep a port and a data directory. A second Ctrl-C
 * ends the process at once.
 *
 * @param onHangUp handles SIGHUP. By default SIGHUP stops the process too.
 */
export function onShutdownSignal(callback: (reason: string) => void, onHangUp?: () => void): void {
  let isRequested = false;
  const requestStop = (reason: string) => {
    if (isRequested) return;
    isRequested = true;
    callback(reason);
  };
  process.on('SIGTERM', () => requestStop('SIGTERM'));
  process.on('SIGINT', () => {
    if (isRequested) process.exit(130);
    requestStop('Ctrl-C');
  });
  process.on('SIGHUP', onHangUp ?? (() => requestStop('its terminal was closed')));
  if (process.channel !== undefined) process.on('disconnect', () => requestStop('the process that started it is gone'));
}
