import { Resolver } from 'node:dns/promises'
import { isIP } from 'node:net'
import { parseHostPort, type HostPort } from '#std/host-port.ts'
import { queryServer, type DnsAnswer, type QueryType } from './query-server.ts'

const DNS_PORT = 53
/** How many of a zone's name servers are tried. */
const NAME_SERVERS_MAX = 2
/** A label without its own record, so that a query for it finds the domain's wildcard record. */
const WILDCARD_PROBE_LABEL = 'piko-dns-check'

/** The DNS records that the validation of one name depends on. */
export interface DnsObservation {
  /** Opaque strings, to be compared with those of earlier observations. */
  readonly answers: readonly string[]
  /** Describes a required record that was not found, such as `NS record for <name>`. */
  readonly missingRecord: string | undefined
}

/**
 * The DNS as seen at one moment: each distinct query is sent once. Lookups combine the answers of
 * the system's resolver, which knows private zones, and of the zone's authoritative server. The
 * latter is needed because a resolver may cache a missing record for hours (RFC 2308 §5). With
 * `acme.resolver`, only that server is queried.
 */
export class DnsSnapshot {
  private readonly resolvers: readonly HostPort[]
  private readonly queriesAuthoritative: boolean
  private readonly queries = new Map<string, Promise<DnsAnswer[] | undefined>>()

  constructor(resolver: HostPort | undefined) {
    this.resolvers = resolver ? [resolver] : getSystemResolvers()
    this.queriesAuthoritative = resolver === undefined
  }

  /** Looks up a host's addresses. Returns undefined if no server responds. */
  async observeHost(name: string): Promise<DnsObservation | undefined> {
    let records = await this.lookUpAddresses(name)
    // An authoritative server does not follow a CNAME into another zone.
    const lastAlias = records?.every(({ type }) => type === 'cname') && records.at(-1)
    if (lastAlias) records = await this.lookUpAddresses(lastAlias.value)
    if (records === undefined) return undefined
    const addresses = new Set(records.flatMap(({ type, value }) => (type === 'cname' ? [] : value)))
    if (addresses.size === 0) return { answers: [], missingRecord: `A or AAAA record for ${name}` }
    // The count turns the removal of a wrong address into a new answer.
    return { answers: [`count ${addresses.size}`, ...addresses], missingRecord: undefined }
  }

  /**
   * Looks up a domain's delegation to the built-in name server. The answers include the addresses
   * of its subdomains, because the fallback to per-host certificates depends on them.
   */
  async observeDelegation(domain: string, nameServer: string): Promise<DnsObservation | undefined> {
    const zone = `_acme-challenge.${domain}`
    const subdomain = await this.observeHost(`${WILDCARD_PROBE_LABEL}.${domain}`)
    // Ask the parent zone: the nodes may be unable to reach their own public address. For the same
    // reason, a failed lookup may mean that the delegation exists.
    const records = await this.lookUp(zone, 'ns', domain)
    const targets = records?.map(({ value }) => value) ?? ['unknown']
    const server = await this.observeHost(records?.[0]?.value ?? nameServer)
    if (server === undefined) return undefined
    return {
      answers: [
        ...targets.map((target) => `ns ${target}`),
        ...server.answers,
        ...(subdomain?.answers ?? []).map((answer) => `* ${answer}`),
      ],
      missingRecord: targets.length === 0 ? `NS record for ${zone}` : server.missingRecord,
    }
  }

  private async lookUpAddresses(name: string): Promise<DnsAnswer[] | undefined> {
    const [ipv4, ipv6] = await Promise.all([this.lookUp(name, 'a'), this.lookUp(name, 'aaaa')])
    return ipv4 && [...ipv4, ...(ipv6 ?? [])]
  }

  private async lookUp(
    name: string,
    type: QueryType,
    nameInZone = name,
  ): Promise<DnsAnswer[] | undefined> {
    const servers = this.queriesAuthoritative ? await this.findNameServers(nameInZone) : []
    const [current, cached] = await Promise.all([
      this.query(servers, name, type),
      this.query(this.resolvers, name, type),
    ])
    return current?.length ? [...current, ...(cached ?? [])] : (cached ?? current)
  }

  /** Finds the authoritative servers of the closest enclosing zone below the top-level domain. */
  private async findNameServers(name: string): Promise<HostPort[]> {
    if (!name.includes('.')) return []
    const records = await this.query(this.resolvers, name, 'ns')
    if (records === undefined) return []
    if (records.length === 0) return this.findNameServers(name.slice(name.indexOf('.') + 1))
    const servers = records.slice(0, NAME_SERVERS_MAX).map(async ({ value }) => {
      const answers = await this.query(this.resolvers, value, 'a')
      const host = answers?.find(({ type }) => type === 'a')?.value
      return host === undefined ? [] : [{ host, port: DNS_PORT }]
    })
    return (await Promise.all(servers)).flat()
  }

  /** Returns the answers of the first server that responds, or undefined if none does. */
  private async query(
    servers: readonly HostPort[],
    name: string,
    type: QueryType,
  ): Promise<DnsAnswer[] | undefined> {
    for (const server of servers) {
      const key = `${server.host} ${server.port} ${name} ${type}`
      const query = this.queries.get(key) ?? queryServer(server, name, type).catch(() => undefined)
      this.queries.set(key, query)
      const answers = await query
      if (answers !== undefined) return answers
    }
    return undefined
  }
}

function getSystemResolvers(): HostPort[] {
  return new Resolver()
    .getServers()
    .flatMap((host) => (isIP(host) ? { host, port: DNS_PORT } : (parseHostPort(host) ?? [])))
}
