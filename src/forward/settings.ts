import { parseTarget, TARGET_FORMAT_HINT } from '#core/protocol/target.ts'
import { unwatchedPath } from '#io/config/schema/file-fields.ts'
import { flag, integer } from '#io/config/schema/number-fields.ts'
import { items, section } from '#io/config/schema/section.ts'
import type { ConfigOf } from '#io/config/schema/section.ts'
import { choice, text, url } from '#io/config/schema/text-fields.ts'
import { logSection } from '#io/log/settings.ts'
import { resumeField } from '#io/mux/settings.ts'
import {
  connectFields,
  endpointIdField,
  validateEndpointIdLengths,
} from '#io/net/connect-settings.ts'
import { isTenantId } from '#io/net/endpoint-id.ts'
import { LOCAL_ADDRESS_FORMS, parseLocalAddress, validateProxyAddress } from './local-address.ts'
import { TenantTokens } from './tenant-tokens.ts'

const targetField = text({
  ifEmpty: 'harmless',
  basic: true,
  allowed: TARGET_FORMAT_HINT,
  help: 'Host and port to connect to, if the endpoint is an agent’s network.',
  check: (target) => (target === '' || parseTarget(target) ? undefined : 'invalid target'),
})

const proxyFields = {
  allEndpoints: flag({
    basic: true,
    help:
      'Make the socks port a proxy for all endpoints. Clients connect to the host ' +
      'ENDPOINT.TENANT.piko, or ENDPOINT.piko for an endpoint without a tenant.',
  }),
  allowRemote: flag({
    help:
      'Let the socks port listen on an address other than loopback. Anyone who can reach the ' +
      'port can use your tokens.',
  }),
}

const tenantFields = {
  tokenDir: unwatchedPath({
    ifEmpty: 'harmless',
    basic: true,
    reload: true,
    allowed: 'the path of a directory',
    help: 'Directory with a file TENANT.token for each tenant, which is read on every use.',
  }),
  maxConnections: integer({
    default: 4_000,
    min: 0,
    help:
      'Maximum open connections, if token_dir or a port’s token_file is set. A tenant can use ' +
      'half of what the other tenants leave free. 0 means no limit.',
  }),
}

const portSection = section(
  {
    addr: text({
      required: true,
      allowed: LOCAL_ADDRESS_FORMS,
      help: `Local address to listen on: ${LOCAL_ADDRESS_FORMS}.`,
      check: (addr) => (parseLocalAddress(addr) === undefined ? 'invalid addr' : undefined),
    }),
    endpointId: endpointIdField('Endpoint to connect to. Required unless all_endpoints is set.', {
      isOptional: true,
    }),
    tenantId: text({
      ifEmpty: 'deliberate',
      allowed: 'up to 64 letters, digits, dots, underscores and hyphens',
      help: 'Tenant that the endpoint belongs to. Defaults to connect.tenant_id.',
      check: (id) => (isTenantId(id) ? undefined : 'invalid tenant id'),
    }),
    tokenFile: unwatchedPath({
      ifEmpty: 'deliberate',
      help: 'File containing the token for this port, which is read on every use.',
    }),
    target: targetField,
    protocol: choice(['tcp', 'socks'], {
      help:
        'socks: the port is a SOCKS5 and HTTP CONNECT proxy, and each client specifies its ' +
        'target.',
    }),
    ...proxyFields,
  },
  {
    *check({ addr, target, protocol, endpointId, tenantId, tokenFile, allEndpoints, allowRemote }) {
      if (!allEndpoints && endpointId === '')
        yield { at: 'endpoint_id', text: 'missing endpoint id' }
      if (allEndpoints && protocol !== 'socks')
        yield { at: 'all_endpoints', text: '"all_endpoints" requires protocol: socks' }
      if (allEndpoints && endpointId + tenantId + tokenFile !== '')
        yield {
          at: 'all_endpoints',
          text: '"all_endpoints" cannot be combined with endpoint_id, tenant_id or token_file',
        }
      if (protocol !== 'socks') return
      const error = allowRemote ? undefined : validateProxyAddress(addr)
      if (error !== undefined) yield { at: 'addr', text: error }
      if (target !== '')
        yield {
          at: 'target',
          text:
            '"target" is not supported for socks ports, because each client specifies its ' +
            'own target',
        }
    },
  },
)

const commonFields = {
  connect: section(
    {
      url: url({
        basic: true,
        variable: 'PIKO_URL',
        default: 'http://localhost:8000',
        required: true,
        help: 'URL of a Piko node’s proxy port, or of the load balancer in front of the nodes.',
      }),
      tenantId: text({
        ifEmpty: 'harmless',
        basic: true,
        reload: true,
        help: 'Tenant that the endpoints belong to.',
      }),
      ...connectFields('A new connection also waits this long for a node that is restarting.'),
    },
    { help: 'How to connect to Piko.' },
  ),
  stream: section({ resume: resumeField }, { help: 'Forwarded connections.' }),
  log: logSection,
}

/** `piko forward start`: all settings, with ports from YAML. */
export const forwardConfig = section(
  {
    ports: items(portSection, {
      ifEmpty: 'harmless',
      reload: true,
      help: 'Local ports to open and the endpoints they forward to.',
    }),
    ...tenantFields,
    ...commonFields,
  },
  {
    *check({ ports, connect }, isPresent) {
      yield* validateEndpointIdLengths('ports', ports, connect.tenantId)
      // An empty list is deliberate, but a file without the key may be half written.
      if (!isPresent('ports')) yield 'no ports configured'
    },
    // These are warnings, as at startup, because each connection looks for its token again.
    *getFileWarnings(config) {
      const tokens = new TenantTokens(() => config)
      if (tokens.isDirectoryMissing())
        yield { at: 'token_dir', text: `token dir ${config.tokenDir} does not exist` }
      for (const { addr, tenantId, tokenFile, allEndpoints } of config.ports) {
        if (allEndpoints) continue
        const error = tokens.findError(tenantId || config.connect.tenantId, tokenFile)
        if (error !== undefined) yield { at: 'ports', text: `port ${addr}: ${error}` }
      }
    },
  },
)

/** `piko forward tcp`: one port, given as arguments. */
export const forwardTcpConfig = section({ target: targetField, ...commonFields })

/** `piko forward socks`: one proxy port, given as arguments. */
export const forwardSocksConfig = section({ ...tenantFields, ...commonFields })
export const forwardSocksFlags = section(proxyFields)

/** `piko forward stdio`: one connection, without logging. */
export const forwardStdioConfig = section({
  target: targetField,
  connect: commonFields.connect,
  stream: commonFields.stream,
})

export type ForwardConfig = ConfigOf<typeof forwardConfig>
export type ForwardTcpConfig = ConfigOf<typeof forwardTcpConfig>
export type ForwardSocksConfig = ConfigOf<typeof forwardSocksConfig>
export type ForwardStdioConfig = ConfigOf<typeof forwardStdioConfig>
export type PortConfig = ConfigOf<typeof portSection>

/** Builds the configuration of a command that takes its one port as arguments. */
export function withSinglePort(
  config: ForwardTcpConfig | ForwardSocksConfig,
  port: Pick<PortConfig, 'addr' | 'endpointId'> & Partial<PortConfig>,
): ForwardConfig {
  const defaults = {
    target: 'target' in config ? config.target : '',
    protocol: 'tcp',
    tenantId: '',
    tokenFile: '',
    allEndpoints: false,
    allowRemote: false,
  } as const
  return { tokenDir: '', maxConnections: 0, ...config, ports: [{ ...defaults, ...port }] }
}
