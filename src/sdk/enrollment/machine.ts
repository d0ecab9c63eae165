import { createHash } from 'node:crypto'
import { readFileSync, realpathSync } from 'node:fs'
import { hostname } from 'node:os'

/** Returns the default agent name: the first label of the host name. */
export function defaultAgentName(): string {
  return hostname().replace(/\..*/, '').toLowerCase()
}

/**
 * Returns an ID that distinguishes machines running at the same time. Clones of an image share a
 * host name and machine-id, but on Linux each boot has its own ID. The second part distinguishes a
 * copy of the state directory on this machine from another process that uses the same directory.
 */
export function machineId(stateDir: string): string {
  return `${digest(`${hostname()} ${bootId()}`)}--${digest(realpathSync(stateDir))}`
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 16)
}

function bootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8')
  } catch {
    return ''
  }
}
