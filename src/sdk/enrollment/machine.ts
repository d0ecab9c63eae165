import { createHash } from 'node:crypto'
import { readFileSync, realpathSync } from 'node:fs'
import { hostname } from 'node:os'

/** The name of an agent that was given none: the first label of the host's name. */
export function defaultAgentName(): string {
  return hostname().replace(/\..*/, '').toLowerCase()
}

/**
 * Tells machines apart that run at the same time. Copies of one image have the same name and the
 * same machine id, but on Linux each boot has an id of its own. The second part tells a copy of the
 * folder on this machine from another program that uses the same folder.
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
