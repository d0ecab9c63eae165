import { spawnSync } from 'node:child_process'
import { basename, join } from 'node:path'
import { formatVersion } from '#io/release/build-info.ts'
import { getSlots, type Installation } from './installation.ts'
import type { Machine } from './machine.ts'
import type { Service } from './service-plan.ts'
import { formatVariable, quoteExecArgument } from './unit-file.ts'

const VERSION_TIMEOUT_MS = 20_000
/** The uid and gid of the user nobody. */
const NOBODY_ID = 65_534

/** Describes the versions and the flags that an installation changes. Reveals no secrets. */
export function describeUpgrade(
  service: Service,
  installed: Installation | undefined,
  machine: Machine,
): string {
  const { unit } = service.names
  if (installed === undefined) return `Installing ${unit}, version ${formatVersion()}.\n`
  const changes = service.listenerChange
    ? describeListenerChange(service, installed, machine)
    : installed.isHandWritten
      ? compareFlagNames(service, installed)
      : [
          ...compareFlags(service, installed, machine),
          ...compareSecrets(service, installed, machine),
        ]
  const installedVersion = readVersion(installed) ?? 'an unknown version'
  return [
    `Upgrading ${unit} from ${installedVersion} to ${formatVersion()}.\n`,
    ...(changes.length > 0 ? changes : ['No flags were changed.']).map((line) => `  ${line}\n`),
  ].join('')
}

/** Omits removed flags: they are a listener's, and have only moved into the generated file. */
function describeListenerChange(
  service: Service,
  installed: Installation,
  machine: Machine,
): string[] {
  const { added, removed, kept = [] } = service.listenerChange ?? {}
  const otherChanges = [
    ...compareFlags(service, installed, machine),
    ...compareSecrets(service, installed, machine),
  ].filter((line) => !/^Removed|^Added: +start$|listeners?[.-]/.test(line))
  return [
    added === undefined ? `Removed:   listener ${removed}` : `Set:       listener ${added}`,
    ...kept.map((endpointId) => `Kept:      listener ${endpointId}`),
    ...otherChanges,
  ]
}

/** Asks the installed program for its version. Like the service, it does not run as root. */
export function readVersion({
  command: [program = ''],
  unitText,
}: Pick<Installation, 'command' | 'unitText'>): string | undefined {
  if (basename(program) !== 'piko') return undefined
  const { stdout } = spawnSync(program, ['version'], {
    cwd: '/',
    env: { PATH: /^Environment=PATH=(.*)$/m.exec(unitText)?.[1] ?? process.env['PATH'] },
    encoding: 'utf8',
    timeout: VERSION_TIMEOUT_MS,
    killSignal: 'SIGKILL',
    ...(process.getuid?.() === 0 && { uid: NOBODY_ID, gid: NOBODY_ID }),
  })
  return /^piko (.+)$/m.exec(stdout)?.[1]
}

/** Compares only names, because a hand-written unit may have secrets in its flags. */
function compareFlagNames({ argv }: Service, { command }: Installation): string[] {
  const toNames = (words: readonly string[]): string[] =>
    words.flatMap((word) => /^"?(--[a-z.-]+)(=|$)/.exec(word)?.[1] ?? [])
  return [
    'Only the names of flags are compared with a hand-written unit.',
    ...compareWords(toNames(command), toNames(argv)),
  ]
}

function compareFlags(
  { names, argv }: Service,
  installed: Installation,
  machine: Machine,
): string[] {
  const { privateDir } = getSlots(names, machine).next
  return compareWords(
    installed.command.slice(1).map((word) => word.replace(installed.privateDir, names.privateDir)),
    argv.map((word) => quoteExecArgument(word.replace(privateDir, names.privateDir))),
  )
}

function compareWords(before: readonly string[], after: readonly string[]): string[] {
  return [
    ...before.filter((word) => !after.includes(word)).map((word) => `Removed:   ${word}`),
    ...after.filter((word) => !before.includes(word)).map((word) => `Added:     ${word}`),
  ]
}

/** Names the copied files and the variables whose content changes. */
function compareSecrets(
  { privateFiles, variables }: Service,
  { privateDir }: Installation,
  machine: Machine,
): string[] {
  const read = (name: string): Buffer | undefined => machine.read(join(privateDir, name))
  const environment = `\n${String(read('environment') ?? '')}`
  const changedFiles = [...privateFiles].filter(
    ([name, content]) => read(name)?.equals(Buffer.from(content)) === false,
  )
  // A variable that names a copied file has another path in each slot.
  const changedVariables = [...variables].filter(([name, value]) =>
    privateFiles.has(name)
      ? read(name) === undefined
      : !environment.includes(`\n${formatVariable(name, value)}`),
  )
  return [...changedFiles, ...changedVariables].map(
    ([name]) => `Changed:   ${variables.has(name) ? name : `the content of --${name}`}`,
  )
}
