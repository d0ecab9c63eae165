import { basename, dirname, join } from 'node:path'
import { getSlots, readInstallation } from './installation.ts'
import { readAgentInvocation } from './installed-agents.ts'
import { type ListenerArguments, readListeners } from './listener-files.ts'
import type { Machine } from './machine.ts'
import type { ListenerChanges, Service } from './service.ts'

/**
 * Compares a service's listeners with the installed ones. Returns undefined if they are the same,
 * or if either side has them in the operator's own configuration file.
 */
export function compareListeners(service: Service, machine: Machine): ListenerChanges | undefined {
  const { names, argv, privateFiles } = service
  const installed = readInstallation(names, machine)
  if (names.program !== 'agent' || installed?.isHandWritten !== false) return undefined
  const before = resolveListeners(
    readAgentInvocation(installed, machine).argv,
    installed.privateDir,
    (name) => machine.read(join(installed.privateDir, name)),
  )
  const after = resolveListeners(argv.slice(1), getSlots(names, machine).next.privateDir, (name) =>
    privateFiles.get(name),
  )
  if (before.size === 0 || after.size === 0) return undefined
  const common = [...after.keys()].filter((id) => before.has(id))
  const kept = common.filter(
    (id) => JSON.stringify(before.get(id)) === JSON.stringify(after.get(id)),
  )
  if (kept.length === Math.max(before.size, after.size)) return undefined
  const changed = subtract(common, kept)
  return {
    added: subtract([...after.keys()], common),
    changed,
    removed: subtract([...before.keys()], common),
    kept,
    changesOnlyNetworks: changed.every((id) =>
      [before, after].every((listeners) => listeners.get(id)?.protocol === 'network'),
    ),
    allowed: subtract(listAllowed(after), listAllowed(before)),
    disallowed: subtract(listAllowed(before), listAllowed(after)),
  }
}

/** Returns the listeners by endpoint ID, with each private file's content in place of its path. */
function resolveListeners(
  argv: readonly string[],
  privateDir: string,
  read: (name: string) => string | Buffer | undefined,
): Map<string, ListenerArguments> {
  const resolveFlag = (flag: string): string =>
    flag.replace(/(?<=[=:])\/etc\/[^:]+$/, (path) =>
      dirname(path) === privateDir ? Buffer.from(read(basename(path)) ?? '').toString('hex') : path,
    )
  return new Map(
    readListeners(argv, read).map(({ protocol, endpointId, addr, flags }) => [
      endpointId,
      { protocol, endpointId, addr, flags: flags.map(resolveFlag) },
    ]),
  )
}

function listAllowed(listeners: ReadonlyMap<string, ListenerArguments>): string[] {
  return [...listeners.values()].flatMap(({ endpointId, flags }) =>
    flags
      .flatMap((flag) => /^--allow=(.+)/s.exec(flag)?.[1]?.split(',') ?? [])
      .map((entry) => `${entry.trim()} on ${endpointId}`),
  )
}

function subtract(items: readonly string[], others: readonly string[]): string[] {
  return items.filter((item) => !others.includes(item))
}
