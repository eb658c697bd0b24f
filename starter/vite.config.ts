import { defineConfig } from 'vite';

export default defineConfig({
  // The page can read every variable with such a prefix. `TERCET_` alone would publish the password in TERCET_ADMIN.
  envPrefix: ['VITE_', 'TERCET_URLS'],
  // `tercet dev` prints to the same terminal, and keeps the nodes' data in .tercet.
  clearScreen: false,
  server: { host: '127.0.0.1', watch: { ignored: ['**/.tercet/**'] } },
});
