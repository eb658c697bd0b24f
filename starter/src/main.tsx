/** Starts the app, and the service worker that keeps its files for offline use. */

import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app.tsx';
import './style.css';

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <App />
  </StrictMode>,
);

// Browsers have service workers only under HTTPS and on this machine.
if ('serviceWorker' in navigator) addEventListener('load', keepFilesOffline);

/** Keeps the files that the page has loaded so far. A file that comes later, as by `import()`, needs the server. */
async function keepFilesOffline() {
  const { scope } = await navigator.serviceWorker.register(`${import.meta.env.BASE_URL}service-worker.js`);
  const { active } = await navigator.serviceWorker.ready;
  const files = (performance.getEntriesByType('resource') as PerformanceResourceTiming[])
    .filter(({ name, initiatorType }) => name.startsWith(scope) && initiatorType !== 'fetch')
    .map(({ name }) => name);
  active?.postMessage([...new Set([scope, ...files])]);
}
