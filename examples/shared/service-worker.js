// The build writes `app`, `version` and `files` above these lines.
/* global app, version, files */
const cacheName = `${app} ${version}`;
const folders = ['./', '../assets/'].map((folder) => new URL(folder, location.href).href);

self.addEventListener('install', (event) => {
  // Chromium replaces a worker only when it is idle. So requests to the nodes must not wake it, or a syncing app keeps its old version.
  const routed = event.addRoutes?.([
    ...folders.map((folder) => ({
      condition: { urlPattern: new URLPattern('*', folder) },
      source: 'fetch-event',
    })),
    { condition: { urlPattern: new URLPattern({}) }, source: 'network' },
  ]);
  event.waitUntil(Promise.all([routed, keepFiles()]).then(() => self.skipWaiting()));
});

async function keepFiles() {
  const cache = await caches.open(cacheName);
  // The browser's own cache may still have the page of the last version.
  await cache.addAll(files.map((file) => new Request(file, { cache: 'reload' })));
}

self.addEventListener('activate', (event) => {
  event.waitUntil(removeOldFiles().then(() => self.clients.claim()));
});

/** The last version stays, because a tab that still shows it may load more of its scripts. */
async function removeOldFiles() {
  const names = await caches.keys();
  const old = names.filter((name) => name.startsWith(`${app} `) && name !== cacheName);
  await Promise.all(old.slice(0, -1).map((name) => caches.delete(name)));
}

self.addEventListener('fetch', (event) => {
  const { method, url } = event.request;
  // A browser without `addRoutes` brings the requests to the nodes here too.
  if (method === 'GET' && folders.some((folder) => url.startsWith(folder))) {
    event.respondWith(answer(event.request));
  }
});

async function answer(request) {
  const loosely = { ignoreSearch: true, ignoreVary: true };
  const current = await caches.match(request, { ...loosely, cacheName });
  return current ?? (await caches.match(request, loosely)) ?? fetch(request);
}

self.addEventListener('notificationclick', (event) => {
  event.notification.close();
  event.waitUntil(self.clients.matchAll().then(([tab]) => tab?.focus() ?? self.clients.openWindow('./')));
});
