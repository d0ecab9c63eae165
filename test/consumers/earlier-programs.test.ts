import { copyFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import ts from 'typescript'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { makeJoinKey, startEnrollingNode } from '../support/piko/enrollment.ts'
import { RunningProgram } from '../support/piko/running-program.ts'
import { startNode } from '../support/piko/sdk.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Programs that were written for earlier releases, compiled and run with the built package. */
const RELEASES = ['0.1.0', '0.2.0', '0.3.0']
const DECLARATIONS = ['index.d.ts', 'index.d.cts', 'admin.d.ts', 'admin.d.cts']

/** The programs import the sources, so that editors need no build. Here they get the package. */
const SOURCE_ENTRY = /'[./]+src\/sdk(.*)\/index\.ts'/g

let folder: string
let compiler: ts.Program

const programOf = (release: string) => join(folder, `program-${release}.ts`)
const packaged = (file: string) => join(folder, 'node_modules/piko/dist/piko-client', file)

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'piko-programs-'))
  cpSync('dist/piko-client', packaged(''), { recursive: true })
  copyFileSync('package.json', join(folder, 'node_modules/piko/package.json'))
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  for (const release of RELEASES) {
    const text = readFileSync(`test/consumers/program-${release.replaceAll('.', '-')}.ts`, 'utf8')
    writeFileSync(programOf(release), text.replaceAll(SOURCE_ENTRY, "'piko$1'"))
  }
  compiler = ts.createProgram([...RELEASES.map(programOf), ...DECLARATIONS.map(packaged)], {
    strict: true,
    exactOptionalPropertyTypes: true,
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ES2022,
    types: ['node'],
    typeRoots: [resolve('node_modules/@types')],
  })
})

afterAll(() => rmSync(folder, { recursive: true }))

test.each(RELEASES)('a program written for SDK %s still compiles and runs', async (release) => {
  const source = compiler.getSourceFile(programOf(release))
  const errors = ts.getPreEmitDiagnostics(compiler, source)
  expect(ts.formatDiagnostics(errors, ts.createCompilerHost({}))).toBe('')
  compiler.emit(source)
  const { node, url, dialUrl } = await startNode()
  const fleet = await startEnrollingNode()
  const { ended } = new RunningProgram([programOf(release).replace(/ts$/, 'js')], {
    PIKO_URL: url,
    PROXY_URL: dialUrl,
    ADMIN_URL: `http://127.0.0.1:${node.addresses.admin.port}`,
    FLEET_URL: fleet.url,
    JOIN_KEY: await makeJoinKey(fleet),
    STATE_DIR: makeStateDir(),
  })
  expect(await ended).toMatchObject({ code: 0, stderr: '' })
})

test.each(DECLARATIONS)('%s declares exactly the values that its module exports', (file) => {
  const checker = compiler.getTypeChecker()
  const source = compiler.getSourceFile(packaged(file)) as ts.SourceFile
  const declared = checker.getTypeOfSymbol(checker.getSymbolAtLocation(source) as ts.Symbol)
  const code = packaged(file.replace(/d\.(c?)ts$/, '$1js'))
  const values = Object.keys(createRequire(import.meta.url)(code) as object)
  const names = declared.getProperties().map(({ name }) => name)
  expect(names.toSorted()).toEqual(values.toSorted())
})
