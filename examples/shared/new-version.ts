/** Lets the app start without a network from the next visit on, and notices when a new version is published. */

import { signal } from '@preact/signals';

/** The new version is on this device, and the next start shows it. */
export const hasNewVersion = signal(false);

// Pages over plain HTTP have no service workers, except on this machine.
if (import.meta.env.PROD && 'serviceWorker' in navigator) {
  const workers = navigator.serviceWorker;
  let hadWorker = workers.controller !== null;
  workers.addEventListener('controllerchange', () => {
    hasNewVersion.value = hadWorker;
    hadWorker = true;
  });
  const look = async () => {
    if (document.hidden) return;
    try {
      await (await workers.register('service-worker.js')).update();
    } catch (error) {
      console.info('The app could not look for a new version, and tries again later.', error);
    }
  };
  // An installed app stays open for weeks.
  document.addEventListener('visibilitychange', look);
  void look();
}
