import { chmodSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build, type Plugin, transformSync } from 'esbuild'
import type { BuiltPages } from '../src/built-pages.ts'
import { buildCommit } from './build-commit.ts'
import { buildPages } from './build-pages.ts'
import { joinChunks } from './bundle-chunks.ts'
import { bundleLicences, LICENCES } from './release/licences.ts'

const FILE = 'piko.cjs'
/** The commands that lead to the file; the first documents call the program pico. */
const LINKS = ['piko', 'pico'] as const

/** Runs on a thread of its own, which starts from a text. */
const BCRYPT = 'node_modules/bcryptjs/umd/index.js'

/**
 * Gives the program getters in place of `yaml`, which load its chunk at their first use. Every
 * command imports it to read settings, synchronously, but most are given no file.
 */
const LAZY_YAML: Plugin = {
  name: 'lazy-yaml',
  setup(bundler) {
    bundler.onResolve({ filter: /^yaml$/ }, ({ kind, path }) =>
      kind === 'entry-point' ? undefined : { namespace: 'lazy', path },
    )
    bundler.onResolve({ filter: /./, namespace: 'lazy' }, () => ({ external: true }))
    bundler.onLoad({ filter: /./, namespace: 'lazy' }, async () => ({
      contents: `for (const name of ${JSON.stringify(Object.keys(await import('yaml')))}) {
        const get = () => require('./yaml.js').default[name]
        Object.defineProperty(exports, name, { get, enumerable: true })
      }`,
    }))
  },
}

/**
 * Bundles the program into piko.cjs, a single file that needs only Node, and returns the web pages
 * that it contains. The same sources and the same commit give the same bytes.
 *
 * esbuild begins a chunk at each `import()`, and puts code that several chunks need into one that
 * they share. Identifiers are not shortened, so that stack traces in logs stay readable.
 */
export async function bundleProgram(folder: string): Promise<BuiltPages> {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
  const { pages, inputs: pageInputs } = await buildPages()
  const { metafile, outputFiles } = await build({
    entryPoints: { main: 'src/main.ts', yaml: 'yaml' },
    plugins: [LAZY_YAML],
    outdir: 'chunks',
    write: false,
    splitting: true,
    bundle: true,
    platform: 'node',
    // Modules first: of those, only what is used gets into the bundle.
    mainFields: ['module', 'main'],
    target: 'node20.19',
    format: 'esm',
    // An `import()` becomes a call of `require`, which is the loader of the chunks.
    supported: { 'dynamic-import': false },
    // Without `module`, which would give a `require` in prom-client an ES module.
    conditions: [],
    minifySyntax: true,
    minifyWhitespace: true,
    legalComments: 'none',
    // Texts only: esbuild would make an object a module that every file imports.
    define: {
      PIKO_BUILD: JSON.stringify(JSON.stringify({ version, commit: buildCommit() })),
      PIKO_PAGES: JSON.stringify(JSON.stringify(pages)),
      PIKO_BCRYPT: JSON.stringify(transformSync(readFileSync(BCRYPT), { minify: true }).code),
      'import.meta.url': '""',
    },
    logLevel: 'warning',
    metafile: true,
  })
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, FILE), joinChunks(outputFiles, metafile))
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
