import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { build, type Plugin } from 'esbuild'
import { rollup } from 'rollup'
import { dts } from 'rollup-plugin-dts'

/**
 * Builds the `piko-client` package in dist/piko-client: the standalone SDK, with no dependencies,
 * as both ES modules and CommonJS. The `piko` package exports the same files.
 */
const ENTRY_POINTS = { index: 'src/sdk/index.ts', admin: 'src/sdk/admin/index.ts' } as const
const OUT_DIR = 'dist/piko-client'

/**
 * The errors module is shared by both entry points, so that `error instanceof PikoError` works for
 * errors from either entry point.
 */
const ERRORS_MODULE = 'src/sdk/connect/piko-error.ts'

/** Resolves the `imports` of package.json, which the types bundler would take for packages. */
const SUBPATH_IMPORTS = {
  name: 'subpath imports',
  resolveId: (id: string) => (id.startsWith('#') ? resolve('src', id.slice(1)) : undefined),
}

rmSync(OUT_DIR, { recursive: true, force: true })
for (const [format, extension] of [
  ['esm', 'js'],
  ['cjs', 'cjs'],
] as const) {
  const sharedErrorsPlugin: Plugin = {
    name: 'shared errors',
    setup(pluginBuild) {
      pluginBuild.onResolve({ filter: /\/piko-error\.ts$/ }, ({ kind }) =>
        kind === 'entry-point' ? undefined : { path: `./errors.${extension}`, external: true },
      )
    },
  }
  await build({
    entryPoints: { ...ENTRY_POINTS, errors: ERRORS_MODULE },
    outdir: OUT_DIR,
    outExtension: { '.js': `.${extension}` },
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    format,
    plugins: [sharedErrorsPlugin],
    legalComments: 'none',
    logLevel: 'warning',
  })
}

for (const [name, input] of Object.entries(ENTRY_POINTS)) {
  const typesBundle = await rollup({
    input,
    external: /^node:/,
    plugins: [SUBPATH_IMPORTS, dts({ compilerOptions: { stripInternal: true } })],
  })
  for (const extension of ['d.ts', 'd.cts'])
    await typesBundle.write({ file: `${OUT_DIR}/${name}.${extension}` })
  await typesBundle.close()
}

/** Builds the conditional exports of an entry point for package.json. */
function buildExports(name: string): object {
  const buildCondition = (types: string, code: string) => ({
    types: `./${name}.${types}`,
    default: `./${name}.${code}`,
  })
  return { import: buildCondition('d.ts', 'js'), require: buildCondition('d.cts', 'cjs') }
}

const { version, license } = JSON.parse(readFileSync('package.json', 'utf8')) as object &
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
    '.': buildExports('index'),
    './admin': buildExports('admin'),
    './package.json': './package.json',
  },
  // The SDK has no dependencies, so the narrower range of the build tools does not apply.
  engines: { node: '>=20.19' },
  sideEffects: false,
}
writeFileSync(`${OUT_DIR}/package.json`, `${JSON.stringify(manifest, null, 2)}\n`)
copyFileSync('src/sdk/README.md', `${OUT_DIR}/README.md`)
copyFileSync('LICENSE', `${OUT_DIR}/LICENSE`)
