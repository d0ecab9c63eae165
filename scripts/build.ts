import { mkdirSync, writeFileSync } from 'node:fs'
import { bundleProgram } from './bundle-program.ts'

/**
 * Builds everything that the package, examples and tests need. Does not type-check.
 *
 *     build/piko.cjs     the program
 *     dist/piko-client   the SDK
 *     dist/pages.json    the web UIs, used when Piko runs from source
 *     dist/client        the SDK at its 0.1.0 path
 *     dist/main.js       the program at its 0.1.0 and 0.2.0 path
 */
const SDK_SHIM = "export * from '../piko-client/index.js'\n"
/**
 * A shim that runs the bundle. It uses `require`, because `import` would first scan the whole
 * bundle for named exports.
 */
const PROGRAM_SHIM = `#!/usr/bin/env node
import { createRequire } from 'node:module'
createRequire(import.meta.url)('../build/piko.cjs')
`

const [pages] = await Promise.all([bundleProgram('build'), import('./sdk-package.ts')])
writeFileSync('dist/pages.json', JSON.stringify(pages))
mkdirSync('dist/client', { recursive: true })
for (const file of ['index.js', 'index.d.ts']) writeFileSync(`dist/client/${file}`, SDK_SHIM)
// Write this file last, because the Makefile uses its mtime as the time of the last complete build.
writeFileSync('dist/main.js', PROGRAM_SHIM, { mode: 0o755 })
