import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Creates an npm prefix, and a PATH with the build tools but without this machine's nano. */
async function createMachine() {
  const root = makeStateDir()
  const [prefix, tools] = [join(root, 'my prefix'), join(root, 'tools')]
  mkdirSync(tools, { recursive: true })
  for (const name of ['node', 'npm', 'make', 'find', 'ln']) {
    const { stdout } = await promisify(execFile)('sh', ['-c', `command -v ${name}`])
    symlinkSync(stdout.trim(), join(tools, name))
  }
  const env = { HOME: root, PATH: `${prefix}/bin:${tools}`, npm_config_prefix: prefix }
  const run = async (program, ...args) => (await promisify(execFile)(program, args, { env })).stdout
  // Other tests are running the bundle, so make must not rebuild it.
  const install = async (...args) => run('make', '--old-file=bin/piko', 'install', ...args)
  return { root, bin: join(prefix, 'bin'), tools, run, install }
}

function installEditor(directory) {
  rmSync(join(directory, 'pico'), { force: true })
  writeFileSync(join(directory, 'nano'), '#!/bin/sh\necho nano\n', { mode: 0o755 })
  symlinkSync('nano', join(directory, 'pico'))
}

test('make install keeps the pico alias until another program takes the name', async () => {
  const { bin, tools, run, install } = await createMachine()
  await install()
  installEditor(tools)
  await install()
  expect(await run('pico', '--version')).toMatch(/^piko \d/)

  // A plain npm install lists the alias in the manifest.
  await run(
    'npm',
    'pkg',
    'set',
    'bin.pico=build/piko.cjs',
    `--prefix=${bin}/../lib/node_modules/piko`,
  )
  installEditor(bin)
  expect(await install()).toContain(`${bin}/pico is another program`)
  expect(await run('piko', '--version')).toMatch(/^piko \d/)
  await run('npm', 'uninstall', '--global', '--offline', 'piko')
  expect(existsSync(join(bin, 'piko'))).toBe(false)
  expect(await run(join(bin, 'pico'))).toBe('nano\n')
})

test('a restrictive umask does not hide what root installs, and uninstalling spares a later nano', async () => {
  const { bin, run } = await createMachine()
  await run('/bin/sh', '-c', 'umask 077 && make --old-file=bin/piko install')
  const { mode } = statSync(`${bin}/../lib/node_modules/piko/build`)
  expect(mode & 0o777).toBe(process.getuid() === 0 ? 0o755 : 0o700)
  installEditor(bin)
  await run('npm', 'uninstall', '--global', '--offline', 'piko')
  expect(await run('pico')).toBe('nano\n')
})

test('make install does not shadow a pico elsewhere in PATH', async () => {
  const { root, tools, run, install } = await createMachine()
  installEditor(tools)
  expect(await install('PREFIX=~/.local')).toContain(`add ${root}/.local/bin to your PATH`)
  expect(await run(`${root}/.local/bin/piko`, '--version')).toMatch(/^piko \d/)
  expect(existsSync(`${root}/.local/bin/pico`)).toBe(false)
})
