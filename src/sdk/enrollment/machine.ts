import { createHash } from 'node:crypto'
import { readFileSync, realpathSync } from 'node:fs'
import { hostname } from 'node:os'

/** Returns the default agent name: the first label of the host name. */
export function defaultAgentName(): string {
  return hostname().replace(/\..*/, '').toLowerCase()
}

/**
 * Returns an ID that distinguishes concurrently running copies of an agent. It has two parts:
 *
 * - A hash of the host name and the Linux boot ID. The boot ID differs even between clones of one
 *   image, which share a host name and machine-id.
 * - A hash of the state directory's path, which distinguishes copies of the directory on one
 *   machine.
 */
export function getMachineId(stateDir: string): string {
  return `${digest(`${hostname()} ${readBootId()}`)}--${digest(realpathSync(stateDir))}`
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 16)
}

function readBootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8')
  } catch {
    return ''
  }
}
