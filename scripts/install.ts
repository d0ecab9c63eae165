import { spawnSync } from 'node:child_process'
import {
  accessSync,
  constants,
  cpSync,
  existsSync,
  lstatSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { captureOutput, hasTool, ScriptError, runScript } from './release/tools.ts'

/**
 * `make install`: installs the built checkout as a global npm package, under npm's prefix or the
 * one given as the argument.
 *
 * The package's `pico` alias is also the name of nano's editor. npm refuses to install over another
 * program, and deletes every command in a package's manifest when it upgrades or removes the
 * package. So the installed manifest omits `pico`, and this script links it if the name is free.
 */

interface Manifest {
  readonly files: readonly string[]
  readonly bin: Readonly<Record<string, string>>
}

/** The link that npm would create, so that npm can later install over it. */
const ALIAS_TARGET = '../lib/node_modules/piko/build/piko.cjs'

const { PATH = '' } = process.env
const prefix = resolvePrefix(process.argv[2] ?? '')
const binDir = join(prefix, 'bin')
const aliasPath = join(binDir, 'pico')
const packageDir = join(prefix, 'lib/node_modules/piko')
const needsSudo = ![binDir, dirname(packageDir)].every((path) => isWritable(path))

function main(): void {
  if (needsSudo) {
    const remedy = 'To install for yourself only, run: make install PREFIX=~/.local'
    if (!hasTool('sudo')) throw new ScriptError(`${prefix} is not writable. ${remedy}`)
    print(`Using sudo, because ${prefix} is not writable. ${remedy}`)
  }
  const otherPico = findOtherPico()
  // Other users must be able to run what root installs.
  if (needsSudo || process.getuid?.() === 0) process.umask(0o022)
  installPackage()
  if (otherPico === undefined) runPrivileged('ln', '-sf', ALIAS_TARGET, aliasPath)
  printSummary(otherPico)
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
  if (lstatSync(aliasPath, { throwIfNoEntry: false }))
    return isAlias(aliasPath) ? undefined : aliasPath
  return findInPath('pico').find((path) => !isAlias(path))
}

function isAlias(path: string): boolean {
  const isOwnLink = lstatSync(path).isSymbolicLink() && readlinkSync(path) === ALIAS_TARGET
  return isOwnLink || isSameFile(path, join(dirname(path), 'piko'))
}

function isSameFile(a: string, b: string): boolean {
  return existsSync(a) && existsSync(b) && realpathSync(a) === realpathSync(b)
}

function findInPath(name: string): string[] {
  return PATH.split(delimiter)
    .map((directory) => join(directory, name))
    .filter((path) => existsSync(path))
}

function installPackage(): void {
  // An earlier installation may list `pico`, although another program has taken the name since.
  // A symlink leads to a checkout (`npm link`), which must not be edited.
  if (lstatSync(packageDir, { throwIfNoEntry: false })?.isDirectory() === true)
    runPrivileged('npm', 'pkg', 'delete', 'bin.pico', '--prefix', packageDir)
  const stagingDir = mkdtempSync(join(tmpdir(), 'piko-install-'))
  try {
    const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Manifest
    for (const path of manifest.files) cpSync(path, join(stagingDir, path), { recursive: true })
    const bin = { ...manifest.bin, pico: undefined }
    const text = JSON.stringify({ ...manifest, bin, scripts: undefined }, undefined, 2)
    writeFileSync(join(stagingDir, 'package.json'), text)
    const tarball = join(stagingDir, captureOutput('npm', ['pack', '--silent'], stagingDir))
    runPrivileged(
      'npm',
      'install',
      '--global',
      '--offline',
      '--no-audit',
      '--prefix',
      prefix,
      tarball,
    )
  } finally {
    rmSync(stagingDir, { recursive: true })
  }
}

function runPrivileged(program: string, ...args: string[]): void {
  // sudo resets PATH, and may then find another Node.js or none.
  const { status } = needsSudo
    ? spawnSync('sudo', ['-H', 'env', `PATH=${PATH}`, program, ...args], { stdio: 'inherit' })
    : spawnSync(program, args, { stdio: 'inherit' })
  if (status !== 0) throw new ScriptError(`${program} failed, so the installation is incomplete`)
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
