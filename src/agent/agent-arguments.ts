import { checkArguments, formatUsage, type Usage, UsageError } from '#io/command/usage.ts'
import {
  isTcpServiceAddress,
  parseServiceAddress,
  SERVICE_ADDRESS_FORMS,
  TCP_SERVICE_ADDRESS_FORMS,
} from './service/service-address.ts'
import type { Service } from './settings.ts'

/** The positional arguments of each `piko agent` command. */
export const AGENT_USAGES = {
  start: { words: ['agent', 'start'], arguments: '' },
  http: { words: ['agent', 'http'], arguments: '[<endpoint> <addr>]' },
  tcp: { words: ['agent', 'tcp'], arguments: '<endpoint> <addr>' },
  tls: { words: ['agent', 'tls'], arguments: '<endpoint> <addr>' },
  network: { words: ['agent', 'network'], arguments: '<endpoint>' },
} as const satisfies Record<string, Usage>

/** Validates the arguments as `piko agent <kind>` would. Throws a UsageError. */
export function checkAgentArguments(kind: string, positionals: readonly string[]): void {
  checkArguments(AGENT_USAGES[kind as keyof typeof AGENT_USAGES], positionals)
  if (kind === 'http') parseServices(positionals, [])
  else if (positionals[1] !== undefined) checkTcpAddress(positionals[1])
}

/** Parses the services from the positional arguments and `--endpoints`. Throws a UsageError. */
export function parseServices(
  positionals: readonly string[],
  endpoints: readonly string[],
): Service[] {
  const [endpointId, addr] = positionals
  const services = endpoints.map((spec) => {
    const [, id = '', service = ''] = /^([^/]*)\/?(.*)$/.exec(spec) ?? []
    return { endpointId: id, addr: service }
  })
  if (endpointId !== undefined && addr !== undefined) services.unshift({ endpointId, addr })
  if (services.length === 0) {
    throw new UsageError(`<endpoint> is missing; usage: ${formatUsage(AGENT_USAGES.http)}`)
  }
  const specs = services.map(({ endpointId: id, addr: address }) => `${id}/${address}`)
  const duplicate = specs.find((service, index) => specs.indexOf(service) !== index)
  if (duplicate !== undefined) throw new UsageError(`${duplicate} is specified twice`)
  for (const service of services) {
    if (service.endpointId === '') throw new UsageError('the endpoint name must not be empty')
    if (parseServiceAddress(service.addr) !== undefined) continue
    const problem =
      service.addr === ''
        ? `${service.endpointId} has no address (expected <endpoint>/<addr>)`
        : `${service.addr} is not a valid address`
    throw new UsageError(`${problem}; use ${SERVICE_ADDRESS_FORMS}`)
  }
  return services
}

export function checkTcpAddress(addr: string): void {
  if (isTcpServiceAddress(addr)) return
  throw new UsageError(`${addr} is not a valid address; use ${TCP_SERVICE_ADDRESS_FORMS}`)
}
