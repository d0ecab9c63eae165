import { mkdirSync, writeFileSync } from 'node:fs'
import { bundleProgram } from './bundle-program.ts'

/**
 * Builds everything that the package, the examples and the tests run. It checks no types.
 *
 *     build/piko.cjs     the program
 *     dist/piko-client   the SDK
 *     dist/pages.json    the web pages, for a program that runs from its sources
 *     dist/client        the SDK at its path in 0.1.0
 *     dist/main.js       the program at its path in 0.1.0 and 0.2.0
 */
const SDK = "export * from '../piko-client/index.js'\n"
/** `import` would first scan the whole bundle for the names that it exports. */
const PROGRAM = `#!/usr/bin/env node
import { createRequire } from 'node:module'
createRequire(import.meta.url)('../build/piko.cjs')
`

const [pages] = await Promise.all([bundleProgram('build'), import('./sdk-package.ts')])
writeFileSync('dist/pages.json', JSON.stringify(pages))
mkdirSync('dist/client', { recursive: true })
for (const file of ['index.js', 'index.d.ts']) writeFileSync(`dist/client/${file}`, SDK)
// Last, because the Makefile takes its time as the time of the last complete build.
writeFileSync('dist/main.js', PROGRAM, { mode: 0o755 })
