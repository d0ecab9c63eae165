import type { LookupAddress } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import type { AllowList } from '../../net/limits/allow-list.ts'
import {
  type Dialled,
  type ServiceDialer,
  type SocketAddress,
  SocketDialer,
  type SocketOptions,
} from '../../net/socket/socket-dialer.ts'
import { ForbiddenDial } from '../../net/socket/tcp-connection.ts'
import { assert } from '../../std/assert.ts'
import { toError } from '../../std/errors.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'

type Addresses = readonly LookupAddress[]

/** A look-up cannot be cancelled, and waits for one of a few threads. */
export const LOOKUPS_MAX = 64

/**
 * Dials the targets that an allow-list permits. A name is resolved once, and only the addresses
 * that passed the check are dialled, so a name server gains nothing by changing its answer:
 *
 *     target ─▶ could an entry permit it? ─▶ resolve ─▶ check each address ─▶ dial those
 */
export class NetworkDialer implements ServiceDialer {
  private readonly allowed: AllowList
  private readonly resolve: (name: string) => Promise<Addresses>
  private readonly dialer = new SocketDialer()
  /** The look-ups in progress, by name. */
  private readonly lookups = new Map<string, Promise<Addresses>>()

  constructor(
    allowed: AllowList,
    resolve = async (name: string): Promise<Addresses> => lookup(name, { all: true }),
  ) {
    this.allowed = allowed
    this.resolve = resolve
  }

  dial(target: SocketAddress, options: SocketOptions, done: Dialled): () => void {
    assert('host' in target, 'a target is a host and a port')
    let isCancelled = false
    let cancel = (): void => {}
    const goOn = (outcome: Addresses | Error): void => {
      if (isCancelled) return
      if (outcome instanceof Error) done(outcome)
      else cancel = this.dialer.dialResolved(outcome, target, options, done)
    }
    void this.permittedAddresses(target).catch(toError).then(goOn)
    return () => {
      isCancelled = true
      cancel()
    }
  }

  /** The refusal is the same whatever a name resolves to: it tells nothing about the network. */
  private async permittedAddresses(target: HostPort): Promise<Addresses> {
    const addresses = await this.addressesOf(target)
    const permitted = addresses.filter(({ address }) => this.allowed.permits(target, address))
    if (permitted.length > 0) return permitted
    const refusal = `the agent does not allow the target ${formatHostPort(target)}`
    throw new ForbiddenDial('forbidden', refusal)
  }

  private async addressesOf(target: HostPort): Promise<Addresses> {
    const { host } = target
    const family = isIP(host)
    if (family !== 0) return [{ address: host, family }]
    if (!this.allowed.mayPermit(target)) return []
    let found = this.lookups.get(host)
    if (found === undefined) {
      if (this.lookups.size >= LOOKUPS_MAX) throw new Error('too many names are being resolved')
      found = this.resolve(host).finally(() => this.lookups.delete(host))
      this.lookups.set(host, found)
    }
    return this.allowed.lists(target) ? found : found.catch(() => [])
  }
}
