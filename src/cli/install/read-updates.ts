import { basename, dirname, resolve } from 'node:path'
import { formatUpdateKeys, parseUpdateKeys } from '../../auth/release-signature.ts'
import { parseFlags } from '../../config/read/flags.ts'
import { configFlags, loadArguments } from '../../config/read/load-config.ts'
import { LINUX_NODE } from '../../std/linux-node.ts'
import { toError } from '../../std/errors.ts'
import { UsageError } from '../usage.ts'
import { readAgentConnection } from './agent-connection.ts'
import { getSlots } from './installation.ts'
import { selectFlags } from './listener-files.ts'
import type { Machine } from './machine.ts'
import { AGENT_SCHEMAS, type InstallInvocation } from './read-service.ts'
import type { Service } from './service-plan.ts'
import { getNonServiceWriters, isTrustedPath, readSmallFile } from './trusted-files.ts'
import { updateFlags } from './update-flags.ts'
import { readUpdateSettings, type UpdateSettings } from './update-settings.ts'

/** Matches the body of a PEM public key. */
const BASE64_KEY = /^M[A-Za-z\d+/\s]{56,}={0,2}$/

/** Returns a service's installed update settings, with the changes in the install flags. */
export function readUpdates(
  service: Service,
  { argv, env }: Pick<InstallInvocation, 'argv' | 'env'>,
  machine: Machine,
): UpdateSettings | undefined {
  if (service.names.program !== 'agent') return undefined
  const commandLine = parseFlags([updateFlags, ...AGENT_SCHEMAS.values(), configFlags], argv)
  const givenFlags = selectFlags(commandLine, updateFlags)
  const { updateKey } = loadArguments(updateFlags, givenFlags).config
  if (updateKey === 'none') return undefined
  const installed = readUpdateSettings(getSlots(service.names, machine).previous, machine)
  const keys = updateKey === '' ? installed?.keys : readKeys(updateKey, machine)
  if (keys === undefined) {
    if (givenFlags.length === 0) return undefined
    throw new UsageError('--update-group and --update-interval require --update-key')
  }
  const keptFlags = installed
    ? [`--update-group=${installed.group}`, `--update-interval=${installed.interval_s}s`]
    : []
  const { config } = loadArguments(updateFlags, [...keptFlags, ...givenFlags])
  const hasPinnedNode = process.versions.node === LINUX_NODE.version
  return {
    keys,
    group: config.updateGroup,
    interval_s: Math.ceil(config.updateIntervalMs / 1_000),
    node_mirror: (hasPinnedNode && env['PIKO_NODE_MIRROR']) || installed?.node_mirror,
    files: copyConnectionFiles(service, machine),
  }
}

function readKeys(value: string, machine: Machine): string {
  try {
    return formatUpdateKeys(parseUpdateKeys(readKeyText(value, machine)))
  } catch (error) {
    throw new UsageError(`--update-key: ${toError(error).message}`)
  }
}

function readKeyText(value: string, machine: Machine): string {
  if (/-----BEGIN|^\{/.test(value)) return value
  if (BASE64_KEY.test(value))
    return `-----BEGIN PUBLIC KEY-----\n${value}\n-----END PUBLIC KEY-----`
  const path = resolve(value)
  // The value is not repeated, because it could be a pasted secret.
  if (machine.stat(path) === undefined) throw new Error('it is neither a file nor a public key')
  if (isTrustedPath(path, getNonServiceWriters(machine))) return readSmallFile(path)
  throw new Error(`a Piko service could replace ${path}; use a file that only you can write`)
}

/** Copies the files that the updater needs, apart from those in the slot, which root owns. */
function copyConnectionFiles(
  { names, argv, variables, cwd, privateFiles }: Service,
  machine: Machine,
): Record<string, string> {
  const { privateDir } = getSlots(names, machine).next
  const files: Record<string, string> = {}
  readAgentConnection({ argv: argv.slice(1), env: Object.fromEntries(variables), cwd }, (path) => {
    if (dirname(path) === privateDir) return String(privateFiles.get(basename(path)))
    return (files[path] = readSmallFile(path))
  })
  return files
}
