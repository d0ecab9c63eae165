import { defineConfig } from 'vitest/config'

/** Runs the scripts that write test/state-formats. They use the tests' servers and containers. */
// oxlint-disable-next-line import/no-default-export -- vitest reads the default export
export default defineConfig({
  test: {
    // The project that scripts/test-systemd.sh selects.
    name: 'systemd',
    include: [
      'test/releases/store.ts',
      'test/releases/store-host.ts',
      'test/releases/store-device.ts',
    ],
    globalSetup: 'test/support/runner/temporary-directory.ts',
    testTimeout: 300_000,
  },
})
