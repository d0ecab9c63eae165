import { createHash } from 'node:crypto'
import type { ServiceAddress } from '#agent/service/service-address.ts'
import { UsageError } from '#io/command/usage.ts'

export interface ShareNameOptions {
  /** The value of `--name`, or empty to derive the name from the service's address. */
  readonly name: string
  readonly service: ServiceAddress
  readonly hasPassword: boolean
}

/** The maximum length of a DNS label. */
const LABEL_LENGTH_MAX = 63
const HASH_LENGTH = 6
/** Names never contain `--`, so a share without a password cannot get this suffix. */
export const PASSWORD_SUFFIX = '--pw'
const LOCAL_HOSTS: ReadonlySet<string> = new Set(['localhost', '127.0.0.1', '::1'])

export function isShareName(name: string): boolean {
  return /^[a-z\d]+(?:-[a-z\d]+)*$/i.test(name)
}

/** Returns the endpoint ID of a share: a DNS label that is the same on every run. */
export function buildShareName(prefix: string, options: ShareNameOptions): string {
  const suffix = options.hasPassword ? PASSWORD_SUFFIX : ''
  const lengthMax = LABEL_LENGTH_MAX - prefix.length - suffix.length
  const name = options.name.toLowerCase() || deriveName(options.service, lengthMax)
  if (name.length <= lengthMax) return prefix + name + suffix
  throw new UsageError(
    `${prefix}${name}${suffix} is too long for a host name; ` +
      `choose a --name of at most ${lengthMax} characters`,
  )
}

function deriveName({ host, port, path }: ServiceAddress, lengthMax: number): string {
  const address = path ?? (LOCAL_HOSTS.has(host) ? String(port) : `${host}:${port}`)
  const name = toSlug(address)
  if (name !== '' && name.length <= lengthMax) return name
  const hash = createHash('sha256').update(address).digest('hex').slice(0, HASH_LENGTH)
  return toSlug(`${name.slice(0, Math.max(0, lengthMax - HASH_LENGTH - 1))}-${hash}`)
}

function toSlug(text: string): string {
  return (text.toLowerCase().match(/[a-z\d]+/g) ?? []).join('-')
}
