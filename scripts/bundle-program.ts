import { chmodSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build, transformSync } from 'esbuild'
import type { BuiltPages } from '../src/built-pages.ts'
import { buildCommit } from './build-commit.ts'
import { buildPages } from './build-pages.ts'
import { bundleLicences, LICENCES } from './release/licences.ts'

const FILE = 'piko.cjs'
/** The commands that lead to the file; the first documents call the program pico. */
const LINKS = ['piko', 'pico'] as const

/** Runs on a thread of its own, which starts from a text. */
const BCRYPT = 'node_modules/bcryptjs/umd/index.js'

/** Node defines these globals as getters, whose calls take 1 to 2 % of the time of a request. */
const GLOBALS = '"use strict";const{Buffer,performance}=globalThis;'

/**
 * Bundles the program into piko.cjs, a single file that needs only Node, and returns the web pages
 * that it contains. The same sources and the same commit give the same bytes.
 *
 * The format is CommonJS, because dependencies call `require` at run time. Identifiers are not
 * shortened, so that stack traces in logs stay readable.
 */
export async function bundleProgram(folder: string): Promise<BuiltPages> {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
  const { pages, inputs: pageInputs } = await buildPages()
  const { metafile } = await build({
    entryPoints: ['src/main.ts'],
    outfile: join(folder, FILE),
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
      PIKO_BUILD: JSON.stringify({ version, commit: buildCommit() }),
      PIKO_PAGES: JSON.stringify(pages),
      PIKO_BCRYPT: JSON.stringify(transformSync(readFileSync(BCRYPT), { minify: true }).code),
      'import.meta.url': '""',
    },
    logLevel: 'warning',
    metafile: true,
  })
  chmodSync(join(folder, FILE), 0o755)
  // The list of bundled files, from which a release derives its SBOM.
  const inputs = [...new Set([...Object.keys(metafile.inputs), ...pageInputs, BCRYPT])]
  writeFileSync(join(folder, 'piko.inputs.json'), JSON.stringify(inputs))
  writeFileSync(join(folder, LICENCES), bundleLicences(inputs))
  // Windows lets only administrators create symbolic links.
  for (const link of process.platform === 'win32' ? [] : LINKS) {
    rmSync(join(folder, link), { force: true })
    symlinkSync(FILE, join(folder, link))
  }
  return pages
}
