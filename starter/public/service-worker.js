// Lets the page load without its server. The server is always asked first, so a reload gets the newest code.

const cacheName = 'page';

self.addEventListener('install', () => self.skipWaiting());

// src/main.tsx sends the addresses of the page's files after each load.
self.addEventListener('message', (event) => event.waitUntil(keepOnly(event.data)));

async function keepOnly(files) {
  const cache = await caches.open(cacheName);
  try {
    await cache.addAll(files);
  } catch (error) {
    // `addAll` stores all files or none, so the last version is still whole.
    return console.info('The offline copy of the page was not renewed.', error);
  }
  for (const request of await cache.keys()) if (!files.includes(request.url)) await cache.delete(request);
}

self.addEventListener('fetch', (event) => {
  // A call of `fetch`, such as Tercet's sync, has no destination.
  if (event.request.destination) event.respondWith(fetch(event.request).catch(() => offlineCopy(event.request)));
});

async function offlineCopy(request) {
  const file = request.mode === 'navigate' ? self.registration.scope : request;
  return (await caches.match(file, { cacheName, ignoreVary: true })) ?? Response.error();
}
