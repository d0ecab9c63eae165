import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { build, type Plugin } from 'esbuild'
import { rollup } from 'rollup'
import { dts } from 'rollup-plugin-dts'

/**
 * Builds the `piko-client` package in dist/piko-client: the standalone SDK, with no dependencies,
 * as both ES modules and CommonJS. The `piko` package exports the same files.
 */
const ENTRIES = { index: 'src/sdk/index.ts', admin: 'src/sdk/admin/index.ts' } as const
const OUT = 'dist/piko-client'

/** Shared by both entry points, so that `error instanceof PikoError` works for either's errors. */
const ERRORS = 'src/sdk/connect/piko-error.ts'

rmSync(OUT, { recursive: true, force: true })
for (const [format, extension] of [
  ['esm', 'js'],
  ['cjs', 'cjs'],
] as const) {
  const sharedErrors: Plugin = {
    name: 'shared errors',
    setup(bundle) {
      bundle.onResolve({ filter: /\/piko-error\.ts$/ }, ({ kind }) =>
        kind === 'entry-point' ? undefined : { path: `./errors.${extension}`, external: true },
      )
    },
  }
  await build({
    entryPoints: { ...ENTRIES, errors: ERRORS },
    outdir: OUT,
    outExtension: { '.js': `.${extension}` },
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    format,
    plugins: [sharedErrors],
    legalComments: 'none',
    logLevel: 'warning',
  })
}

for (const [name, input] of Object.entries(ENTRIES)) {
  const types = await rollup({
    input,
    external: /^node:/,
    plugins: [dts({ compilerOptions: { stripInternal: true } })],
  })
  for (const end of ['d.ts', 'd.cts']) await types.write({ file: `${OUT}/${name}.${end}` })
  await types.close()
}

/** Builds the conditional exports of an entry point for package.json. */
function exportOf(name: string): object {
  const end = (types: string, code: string) => ({
    types: `./${name}.${types}`,
    default: `./${name}.${code}`,
  })
  return { import: end('d.ts', 'js'), require: end('d.cts', 'cjs') }
}

const { version, license, engines } = JSON.parse(readFileSync('package.json', 'utf8')) as object &
  Record<string, unknown>
const manifest = {
  name: 'piko-client',
  version,
  description: 'Serve Piko endpoints from a Node.js program, or connect to them.',
  license,
  type: 'module',
  main: './index.cjs',
  types: './index.d.cts',
  exports: {
    '.': exportOf('index'),
    './admin': exportOf('admin'),
    './package.json': './package.json',
  },
  engines,
  sideEffects: false,
}
writeFileSync(`${OUT}/package.json`, `${JSON.stringify(manifest, null, 2)}\n`)
copyFileSync('src/sdk/README.md', `${OUT}/README.md`)
copyFileSync('LICENSE', `${OUT}/LICENSE`)
