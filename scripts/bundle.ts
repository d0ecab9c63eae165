import { chmodSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { buildCommit } from './build-commit.ts'
import { buildPages } from './build-pages.ts'
import { bundleLicences, LICENCES } from './release/licences.ts'

/**
 * Bundles the program into build/piko.cjs, a single file that needs only Node. The same sources and
 * the same commit give the same bytes. An argument names another output folder.
 *
 * The format is CommonJS, because dependencies call `require` at run time. Identifiers are not
 * shortened, so that stack traces in logs stay readable.
 */
const folder = process.argv[2] ?? 'build'
const file = 'piko.cjs'
/** The commands that lead to the file; the first documents call the program pico. */
const links = ['piko', 'pico'] as const

/** Node defines these globals as getters, whose calls take 1 to 2 % of the time of a request. */
const GLOBALS = '"use strict";const{Buffer,performance}=globalThis;'

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
const commit = buildCommit()
const info = { version, ...(commit !== undefined && { commit }) }

const { pages, inputs: pageInputs } = await buildPages()

const { metafile } = await build({
  entryPoints: ['src/main.ts'],
  outfile: join(folder, file),
  bundle: true,
  platform: 'node',
  // Modules first: of those, only what is used gets into the bundle.
  mainFields: ['module', 'main'],
  target: 'node20.19',
  format: 'cjs',
  minifySyntax: true,
  minifyWhitespace: true,
  banner: { js: GLOBALS },
  legalComments: 'none',
  define: {
    PIKO_BUILD: JSON.stringify(info),
    PIKO_PAGES: JSON.stringify(pages),
    'import.meta.url': '""',
  },
  logLevel: 'warning',
  metafile: true,
})
chmodSync(join(folder, file), 0o755)
// The list of bundled files, from which a release derives its SBOM.
const inputs = [...new Set([...Object.keys(metafile.inputs), ...pageInputs])]
writeFileSync(join(folder, 'piko.inputs.json'), JSON.stringify(inputs))
writeFileSync(join(folder, LICENCES), bundleLicences(inputs))
for (const link of links) {
  rmSync(join(folder, link), { force: true })
  symlinkSync(file, join(folder, link))
}
