import type { Logger } from '#io/log/logger.ts'
import { hostsOverlap } from '#io/net/socket/hosts-overlap.ts'
import type { ForwardedPort } from '#sdk/forwarded-port.ts'
import { assert } from '#std/assert.ts'
import { describeError, toError } from '#std/errors.ts'
import { groupBy } from '#std/group-by.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import { parseLocalAddress } from './local-address.ts'
import type { PortConfig } from './settings.ts'

const RETRY_INTERVAL_MS = 1_000

/** A configured port, which may not be open yet. */
export interface PortEntry {
  /** A reload replaces the settings only with ones that lead to the same destination. */
  config: PortConfig
  readonly address: HostPort
  /** Whether another entry has the same address. Neither opens, as either could be wrong. */
  readonly isDuplicate: boolean
  port?: ForwardedPort
  boundAddress?: HostPort
  /** Why the latest attempt to open the port failed. */
  error?: Error
}

/** Keeps the open ports equal to the configured ones, and retries those that fail to open. */
export class PortSet {
  private readonly createPort: (entry: PortEntry) => ForwardedPort
  private readonly logger: Logger
  private readonly queue = new SerialQueue()
  private entries = new Map<string, PortEntry>()
  private retryTimer: NodeJS.Timeout | undefined
  private isClosed = false

  constructor(createPort: (entry: PortEntry) => ForwardedPort, logger: Logger) {
    this.createPort = createPort
    this.logger = logger
  }

  /** Closes removed and reassigned ports with their connections, then opens the new ones. */
  async update(configs: readonly PortConfig[]): Promise<readonly PortEntry[]> {
    return this.queue.run(async () => {
      const oldEntries = this.entries
      this.entries = buildEntries(configs)
      for (const [key, entry] of oldEntries) {
        const config = this.entries.get(key)?.config
        if (config === undefined) this.remove(entry)
        else this.entries.set(key, Object.assign(entry, { config }))
      }
      await this.openPending()
      return [...this.entries.values()]
    })
  }

  /** Closes every port permanently. Connections are reset before the first `await`. */
  async close(): Promise<void> {
    this.isClosed = true
    clearTimeout(this.retryTimer)
    await Promise.all([...this.entries.values()].map(async ({ port }) => port?.close()))
  }

  private remove(entry: PortEntry): void {
    if (entry.boundAddress === undefined) return
    void entry.port?.close()
    this.logger.info('port closed', toPortFields(entry))
  }

  private async openPending(): Promise<void> {
    clearTimeout(this.retryTimer)
    const pending = [...this.entries.values()].filter((entry) => entry.boundAddress === undefined)
    for (const entry of pending) if (!this.isClosed) await this.open(entry)
    if (this.isClosed || pending.every((entry) => entry.boundAddress !== undefined)) return
    const retry = (): void => void this.queue.run(async () => this.openPending())
    this.retryTimer = setTimeout(retry, RETRY_INTERVAL_MS).unref()
  }

  private async open(entry: PortEntry): Promise<void> {
    try {
      if (entry.isDuplicate) throw new Error(`several ports have the address ${entry.config.addr}`)
      entry.port = this.createPort(entry)
      entry.boundAddress = await entry.port.listen()
      if (this.isClosed) await entry.port.close()
    } catch (error) {
      const reason = describeError(error)
      if (entry.error === undefined || reason !== describeError(entry.error))
        this.logger.error('cannot open port', { ...toPortFields(entry), reason })
      entry.error = toError(error)
    }
  }
}

export function toPortFields({ config, address, boundAddress }: PortEntry): Record<string, string> {
  return {
    addr: formatHostPort(boundAddress ?? address),
    'endpoint-id': config.endpointId,
    ...(config.tenantId !== '' && { 'tenant-id': config.tenantId }),
  }
}

/** Returns the entries, keyed by their address and destination. */
function buildEntries(configs: readonly PortConfig[]): Map<string, PortEntry> {
  const ports = configs.map((config) => {
    const address = parseLocalAddress(config.addr)
    assert(address !== undefined, 'the local address must already be validated')
    return { config, address, addr: formatHostPort(address) }
  })
  const portsByNumber = groupBy(ports, ({ address }) => String(address.port))
  const entries = new Map<string, PortEntry>()
  for (const { config, address, addr } of ports) {
    const { endpointId, tenantId, tokenFile, target, protocol } = config
    const samePort = address.port === 0 ? [] : (portsByNumber.get(String(address.port)) ?? [])
    const isDuplicate = samePort.some(
      (other) => other.address !== address && hostsOverlap(other.address.host, address.host),
    )
    // Without a tenant ID, the token may select the tenant.
    const tenant = tenantId || { tokenFile }
    let key = JSON.stringify([addr, isDuplicate, protocol, endpointId, target, tenant])
    // Identical entries with port 0 each get a port.
    while (entries.has(key)) key += '+'
    entries.set(key, { config, address, isDuplicate })
  }
  return entries
}
