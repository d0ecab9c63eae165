import { writeFileSync } from 'node:fs'
import { bundleProgram } from './bundle-program.ts'

/**
 * Builds everything that the package, examples and tests need. Does not type-check.
 *
 *     build/piko.cjs     the program
 *     dist/piko-client   the SDK
 *     dist/pages.json    the web UIs, used when Piko runs from source
 */
const [pages] = await Promise.all([bundleProgram('build'), import('./sdk-package.ts')])
// Write this file last, because the Makefile uses its mtime as the time of the last complete build.
writeFileSync('dist/pages.json', JSON.stringify(pages))
