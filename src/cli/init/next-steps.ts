import { join } from 'node:path'
import { shellQuote } from '#std/shell-quote.ts'
import {
  getNameServerAddress,
  getPublicHost,
  type InitConfig,
  isBehindController,
  listEndpointDomains,
} from './settings.ts'
import type { FileSet } from './write-files.ts'
import { getRegisteredDomain } from '#io/net/registered-domain.ts'

/** What `piko init` writes and prints for a target. */
export interface Plan extends FileSet {
  /** The file that has the node's settings. */
  readonly settingsFile: string
  /** The steps up to the admin's login. */
  readonly steps: readonly string[]
}

export const ADMIN_LOGIN = 'piko login http://localhost:8002 --token-file'

/** Returns the path of a generated file as a shell word. */
export function quotePath({ dir }: InitConfig, name: string): string {
  return shellQuote(join(dir, name))
}

/** Formats the DNS records to create. `address` describes the value of the A record. */
export function formatDnsRecords(config: InitConfig, address: string): string {
  const domain = config.domain.toLowerCase()
  const records: [name: string, data: string][] = [[`${domain}.`, `A      <${address}>`]]
  for (const name of listEndpointDomains(config)) {
    records.push([`*.${name}.`, `CNAME  ${domain}.`])
    if (getNameServerAddress(config))
      records.push([`_acme-challenge.${name}.`, `NS     ${domain}.`])
  }
  const width = Math.max(...records.map(([name]) => name.length))
  return records.map(([name, data]) => `   ${name.padEnd(width)}  ${data}`).join('\n')
}

/** Formats the first step on a single machine: DNS records and ports. */
export function formatNetworkStep(config: InitConfig): string {
  const { bindAddr, redirectAddr } = config.proxy
  const dnsAddr = getNameServerAddress(config)
  const table = formatDnsRecords(config, 'the public address of this machine')
  const ports = `${bindAddr.port} and ${redirectAddr.port}`
  const isIpv4Only = config.for === 'compose'
  const ipv6Hint = isIpv4Only ? '\n\n   Create no AAAA record: the ports accept only IPv4.' : ''
  const step = `Create these DNS records, and open ports ${ports}:\n\n${table}${ipv6Hint}`
  if (dnsAddr === undefined) return step
  const recordTypes = isIpv4Only ? 'A' : 'A or AAAA'
  const forwardHint = dnsAddr.port === 53 ? '' : `, and forward it to port ${dnsAddr.port}`
  return `${step}

   Open port 53 too, for UDP and TCP${forwardHint}.
   Keep the first record an ${recordTypes} record: an NS record must not name a CNAME.`
}

/**
 * Formats a target's steps, followed by those that connect the first service. Commands are indented
 * by four spaces and can be pasted as is.
 */
export function formatNextSteps(config: InitConfig, targetSteps: readonly string[]): string {
  const host = getPublicHost(config)
  const token = `piko token create --key-file ${quotePath(config, 'signing.pem')}`
  const destination = config.privateProxy
    ? "-H 'x-piko-endpoint: my-app' http://piko-proxy.piko:8000"
    : `https://my-app.${host}`
  const steps = [
    ...targetSteps,
    `Connect a service at port 3000. The agent can run on any machine that has its token.

    ${token} --sub my-agent --listen my-app --expires-in 8760h > agent.token
    piko agent http my-app 3000 --connect.url https://${host} --connect.token-file agent.token`,
    `Send a request. ${describeEndpoint(config)}

    ${token} --sub me --connect my-app > client.token
    curl -H "Authorization: Bearer $(cat client.token)" ${destination}`,
  ]
  const list = steps.map((step, index) => `${index + 1}. ${step}\n`).join('\n')
  if (config.privateProxy) return list
  return `${list}
Endpoints need a token. To make this one public:

    piko rule set my-app --endpoint my-app --allow public

Sharing is on (sharing.enabled): endpoints named public-<account>--<name> are open to anyone,
and only that account can listen on them. To give a person an account:

    ${token} --user ann --expires-in 2160h > ann.token

They run "piko login https://${host} --token-file ann.token", then "piko http 3000".
${describeShareDomain(config)}
${describeUrlLimit(config)}`
}

function describeShareDomain(config: InitConfig): string {
  const shareDomain = config.shareDomain.toLowerCase()
  const site = getRegisteredDomain(config.domain.toLowerCase())
  const risk = `Shares can set and receive cookies for ${site}`
  if (shareDomain === '') return `${risk}; --share-domain (sharing.domain) prevents that.`
  return getRegisteredDomain(shareDomain) === site
    ? `${risk}: ${shareDomain} isolates nothing.\n` +
        'Set sharing.domain to a separately registered domain.'
    : `Shares are served only at subdomains of ${shareDomain}.`
}

function describeUrlLimit(config: InitConfig): string {
  if (hasWildcard(config)) return ''
  return `
Each new URL needs a certificate, so Piko allows 40 a week: up to 20 for shares,
and 5 for one account. Each port, --name, --password and --private takes one.
"piko init --wildcard" removes this limit.
`
}

function hasWildcard(config: InitConfig): boolean {
  const hasDns = config.acme.dns.hook !== '' || getNameServerAddress(config) !== undefined
  return hasDns || isBehindController(config)
}

function describeEndpoint(config: InitConfig): string {
  if (config.privateProxy) return 'The proxy port is private, so run curl in a pod.'
  return hasWildcard(config)
    ? 'One certificate serves all endpoints.'
    : 'The endpoint gets its certificate a few seconds after the agent connects.'
}
