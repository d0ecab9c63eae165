import { execFile, spawnSync } from 'node:child_process'
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import {
  startPostgres,
  startRedis,
  whyNoPostgres,
  whyNoRedis,
} from '../support/servers/database-server.ts'
import { startNode } from '../support/piko/sdk.ts'
import { addTarballUrls } from './tarball-urls.ts'

/**
 * Programs that use the packed `piko-client` as application developers do: with frameworks and
 * clients, on each installed runtime, from each kind of TypeScript project, and bundled. The
 * first run installs their packages into build/consumers. They find those of the checkout too.
 */
const SOURCE = 'test/consumers'
const FOLDER = resolve('build/consumers')
const MODULES = join(FOLDER, 'node_modules')
const INSTALLED_LOCK = join(MODULES, '.installed-lock.json')

const run = promisify(execFile)

beforeAll(async () => {
  mkdirSync(FOLDER, { recursive: true })
  const lock = readFileSync(join(SOURCE, 'package-lock.json'), 'utf8')
  cpSync(SOURCE, FOLDER, { recursive: true })
  if (!existsSync(INSTALLED_LOCK) || readFileSync(INSTALLED_LOCK, 'utf8') !== lock) {
    addTarballUrls(join(FOLDER, 'package-lock.json'))
    // `npm run` hands down this project's engine-strict, which is not a setting of consumers.
    await run('npm', ['ci', '--no-audit', '--no-fund', '--no-engine-strict'], { cwd: FOLDER })
    writeFileSync(INSTALLED_LOCK, lock)
  }
  await installPacked()
}, 900_000)

/** Installs the package as npm would publish it. */
async function installPacked(): Promise<void> {
  const target = join(MODULES, 'piko-client')
  const { stdout } = await run('npm', ['pack', resolve('dist/piko-client'), '--silent'], {
    cwd: FOLDER,
  })
  rmSync(target, { recursive: true, force: true })
  mkdirSync(target)
  await run('tar', ['xzf', stdout.trim(), '--strip-components=1', '-C', target], { cwd: FOLDER })
}

/** The command of each runtime that is installed; NODE_24, BUN and DENO may name their binaries. */
const { NODE_24 = 'node24', BUN = 'bun', DENO = 'deno' } = process.env
const COMMANDS: readonly (readonly [name: string, ...command: string[]])[] = [
  ['Node', process.execPath],
  ['Node 24', NODE_24],
  ['Bun', BUN],
  ['Deno', DENO, 'run', '--allow-all'],
]
const RUNTIMES = COMMANDS.filter(([, program = '']) => isInstalled(program))

function isInstalled(program: string): boolean {
  return spawnSync(program, ['--version']).status === 0
}

/** Runs a program, which ends by itself with 0 when its assertions hold; rejects otherwise. */
async function exitOf(
  command: readonly string[],
  env: Readonly<Record<string, string>> = {},
  cwd = join(FOLDER, 'programs'),
): Promise<number> {
  const { node, url, dialUrl } = await startNode()
  const adminUrl = `http://127.0.0.1:${node.addresses.admin.port}`
  const [program = '', ...args] = command
  await run(program, args, {
    cwd,
    timeout: 60_000,
    env: { ...process.env, ...env, PIKO_URL: url, PROXY_URL: dialUrl, ADMIN_URL: adminUrl },
  })
  return 0
}

const PROGRAMS = [
  'express',
  'fastify',
  'koa',
  'hono',
  'ws',
  'socket.io',
  'mcp',
  'undici',
  'axios',
  'operate',
]

const CASES = RUNTIMES.flatMap(
  ([name, ...command]) => PROGRAMS.map((program) => ({ program, name, command })),
  // Bun has an undici of its own, which does not call the connector of an agent.
).filter(({ program, name }) => !(program === 'undici' && name === 'Bun'))

test.each(CASES)('the SDK works with $program on $name', async ({ program, command }) => {
  await expect(exitOf([...command, `${program}.js`])).resolves.toBe(0)
})

test.skipIf(whyNoRedis() !== undefined).each(RUNTIMES)(
  'the SDK works with ioredis on %s',
  async (_, ...command) => {
    const { port } = await startRedis()
    await expect(exitOf([...command, 'ioredis.js'], { REDIS_PORT: String(port) })).resolves.toBe(0)
  },
)

test.skipIf(whyNoPostgres() !== undefined).each(RUNTIMES)(
  'the SDK works with pg on %s',
  async (_, ...command) => {
    const { port } = await startPostgres()
    await expect(exitOf([...command, 'pg.js'], { POSTGRES_PORT: String(port) })).resolves.toBe(0)
  },
)

test('Jest loads the CommonJS build', async () => {
  const jest = [process.execPath, join(MODULES, 'jest/bin/jest.js'), '--rootDir', '.']
  await expect(exitOf(jest)).resolves.toBe(0)
})

/** The strictest project of a program, with the types of all packages checked. */
const STRICT = {
  noEmit: true,
  strict: true,
  exactOptionalPropertyTypes: true,
  esModuleInterop: true,
  skipLibCheck: false,
  skipDefaultLibCheck: true,
  target: 'es2022',
  types: ['node'],
}

const PROJECTS = [
  { module: 'node16', moduleResolution: 'node16', files: ['program.mts', 'program.cts'] },
  { module: 'nodenext', moduleResolution: 'nodenext', files: ['program.mts', 'program.cts'] },
  { module: 'esnext', moduleResolution: 'bundler', files: ['program.ts'] },
]

test.each(
  ['typescript-5.4', 'typescript-5.9', 'typescript'].flatMap((compiler) =>
    PROJECTS.map(({ files, ...options }) => ({ compiler, options, files })),
  ),
)(
  '$compiler compiles an SDK program with module $options.module',
  async ({ compiler, options, files }) => {
    for (const file of files) copyFileSync(join(SOURCE, 'program.ts'), join(FOLDER, file))
    const tsconfig = { compilerOptions: { ...STRICT, ...options }, files }
    writeFileSync(join(FOLDER, 'tsconfig.json'), JSON.stringify(tsconfig))
    // TypeScript 7 is a native program: it is quick, and has no such API.
    const errors = compiler === 'typescript' ? await runCompiler() : errorsByApi(compiler, tsconfig)
    expect(errors).toBe('')
  },
)

async function runCompiler(): Promise<string> {
  const tsc = [join(MODULES, 'typescript/bin/tsc'), '-p', '.']
  return (await run(process.execPath, tsc, { cwd: FOLDER })).stdout
}

/** The errors in the program and in the SDK's types. Checking other packages' types is slow. */
function errorsByApi(compiler: string, tsconfig: object): string {
  const ts = createRequire(join(FOLDER, 'package.json'))(compiler)
  const file = join(FOLDER, 'tsconfig.json')
  const { fileNames, options, errors } = ts.parseJsonConfigFileContent(
    tsconfig,
    ts.sys,
    FOLDER,
    {},
    file,
  )
  const host = ts.createCompilerHost(options)
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors
  const program = ts.createProgram(fileNames, options, host)
  const own = program
    .getSourceFiles()
    .filter(({ fileName }) => fileNames.includes(fileName) || fileName.includes('/piko-client/'))
  // Each program loads the types of both entries.
  expect(own).toHaveLength(3 * fileNames.length)
  const found = own.flatMap((source) => ts.getPreEmitDiagnostics(program, source))
  return ts.formatDiagnostics([...errors, ...found], host)
}

test.each(['esbuild', 'rollup', 'webpack', 'vite'])(
  'an SDK program bundled with %s runs without node_modules',
  async (bundler) => {
    const folder = mkdtempSync(join(tmpdir(), 'piko-bundle-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const bundle = join(folder, 'bundle.mjs')
    const entry = join(FOLDER, 'programs/bundled.js')
    await run(process.execPath, ['bundle.js', bundler, entry, bundle], { cwd: FOLDER })
    await expect(exitOf([process.execPath, bundle], {}, folder)).resolves.toBe(0)
  },
)
