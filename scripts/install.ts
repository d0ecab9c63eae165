import { spawnSync } from 'node:child_process'
import {
  accessSync,
  constants,
  cpSync,
  existsSync,
  lstatSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { captureOutput, hasTool, MissingToolError, runScript } from './release/tools.ts'

/**
 * `make install`: installs the built checkout as a global npm package, under npm's prefix or the
 * one given as the argument.
 *
 * The package's `pico` alias is also the name of nano's editor. npm refuses to install over another
 * program, and deletes every command in a package's manifest when it upgrades or removes the
 * package. So where the name is taken, the installed manifest must not list `pico`.
 */

interface Manifest {
  readonly files: readonly string[]
  readonly bin: Readonly<Record<string, string>>
}

const { PATH = '' } = process.env
const prefix = resolvePrefix(process.argv[2] ?? '')
const binDir = join(prefix, 'bin')
const packageDir = join(prefix, 'lib/node_modules/piko')
const needsSudo = ![binDir, dirname(packageDir)].every((path) => isWritable(path))

function main(): void {
  if (needsSudo) {
    const remedy = 'To install for yourself only, run: make install PREFIX=~/.local'
    if (!hasTool('sudo')) throw new MissingToolError(`${prefix} is not writable. ${remedy}`)
    print(`Using sudo, because ${prefix} is not writable. ${remedy}`)
  }
  const otherPico = findOtherPico()
  if (install({ hasAlias: otherPico === undefined })) printSummary(otherPico)
  else process.exitCode = 1
}

function resolvePrefix(argument: string): string {
  if (argument === '') return captureOutput('npm', ['prefix', '--global'])
  // Unlike bash, zsh and dash do not expand the tilde in `PREFIX=~/.local`.
  return resolve(argument.replace(/^~(?=\/|$)/, () => homedir()))
}

/** Whether this user can write to the directory, or create it. */
function isWritable(directory: string): boolean {
  if (!existsSync(directory)) return isWritable(dirname(directory))
  try {
    accessSync(directory, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/** Returns the program that the alias would replace or shadow. An installed alias always stays. */
function findOtherPico(): string | undefined {
  const alias = join(binDir, 'pico')
  if (lstatSync(alias, { throwIfNoEntry: false })) return isAlias(alias) ? undefined : alias
  return findInPath('pico').find((path) => !isAlias(path))
}

function isAlias(path: string): boolean {
  return isSameFile(path, join(dirname(path), 'piko'))
}

function isSameFile(a: string, b: string): boolean {
  return existsSync(a) && existsSync(b) && realpathSync(a) === realpathSync(b)
}

function findInPath(name: string): string[] {
  return PATH.split(delimiter)
    .map((directory) => join(directory, name))
    .filter((path) => existsSync(path))
}

/** Returns whether the installation succeeded. npm prints the reason for a failure. */
function install({ hasAlias }: { readonly hasAlias: boolean }): boolean {
  // An earlier installation still lists `pico` if another program took the name afterwards.
  // A symlink leads to a checkout (`npm link`), which must not be edited.
  const isInstalled = lstatSync(packageDir, { throwIfNoEntry: false })?.isDirectory() === true
  if (isInstalled && !hasAlias && !runNpm('pkg', 'delete', 'bin.pico', '--prefix', packageDir))
    return false
  const stagingDir = mkdtempSync(join(tmpdir(), 'piko-install-'))
  try {
    const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Manifest
    for (const path of manifest.files) cpSync(path, join(stagingDir, path), { recursive: true })
    const bin = hasAlias ? manifest.bin : { ...manifest.bin, pico: undefined }
    const text = JSON.stringify({ ...manifest, bin, scripts: undefined }, undefined, 2)
    writeFileSync(join(stagingDir, 'package.json'), text)
    const tarball = join(stagingDir, captureOutput('npm', ['pack', '--silent'], stagingDir))
    return runNpm('install', '--global', '--offline', '--no-audit', '--prefix', prefix, tarball)
  } finally {
    rmSync(stagingDir, { recursive: true })
  }
}

function runNpm(...args: string[]): boolean {
  // sudo resets PATH, and may then find another Node.js or none.
  const { status } = needsSudo
    ? spawnSync('sudo', ['-H', 'env', `PATH=${PATH}`, 'npm', ...args], { stdio: 'inherit' })
    : spawnSync('npm', args, { stdio: 'inherit' })
  return status === 0
}

function printSummary(otherPico: string | undefined): void {
  const command = join(binDir, 'piko')
  print(`Installed ${command}`)
  if (otherPico !== undefined)
    print(`Skipped the alias pico, because ${otherPico} is another program.`)
  const [firstInPath] = findInPath('piko')
  if (firstInPath === undefined) print(`To run it as piko, add ${binDir} to your PATH.`)
  else if (!isSameFile(firstInPath, command))
    print(`Your shell still runs ${firstInPath}. Remove it, or put ${binDir} first in your PATH.`)
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

await runScript(main)
