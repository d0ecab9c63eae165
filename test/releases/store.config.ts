import { defineConfig } from 'vitest/config'

/** Runs store.ts, which is no test, but starts Pebble and PostgreSQL the way that tests do. */
// oxlint-disable-next-line import/no-default-export -- vitest reads the default export
export default defineConfig({
  test: {
    include: ['test/releases/store.ts'],
    globalSetup: 'test/support/temporary-folder.ts',
    testTimeout: 300_000,
  },
})
