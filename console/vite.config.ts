import { defineConfig } from 'vite';

export default defineConfig({
  root: import.meta.dirname,
  // Relative addresses work behind a proxy with a prefix.
  base: './',
  build: {
    target: 'es2023',
    // The content policy refuses `data:` addresses.
    assetsInlineLimit: 0,
    // The editor and the laboratory are that large, and load when somebody opens them.
    chunkSizeWarningLimit: 900,
    reportCompressedSize: false,
    license: { fileName: 'licenses.txt' },
  },
});
