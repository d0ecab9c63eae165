import { items, section } from '../config/schema/section.ts'
import type { ConfigOf } from '../config/schema/section.ts'
import { text, url } from '../config/schema/text-fields.ts'
import { logSection } from '../log/settings.ts'
import { connectFields, endpointIdField, longEndpointIds } from '../net/connect-settings.ts'
import { LOCAL_ADDRESS_FORMS, parseLocalAddress } from './local-address.ts'

const portSection = section({
  addr: text({
    required: true,
    allowed: LOCAL_ADDRESS_FORMS,
    help: `Where to listen: ${LOCAL_ADDRESS_FORMS}.`,
    check: (addr) => (parseLocalAddress(addr) === undefined ? 'invalid addr' : undefined),
  }),
  endpointId: endpointIdField('Endpoint to connect to.'),
})

const programFields = {
  connect: section(
    {
      url: url({
        basic: true,
        variable: 'PIKO_URL',
        default: 'http://localhost:8000',
        required: true,
        help: 'Proxy port of a Piko node, or of the load balancer in front of the nodes.',
      }),
      tenantId: text({ basic: true, help: 'Tenant that the endpoints belong to.' }),
      ...connectFields('If it fails, the client’s connection is reset.'),
    },
    { help: 'How connections reach Piko.' },
  ),
  log: logSection,
}

/** `piko forward start`: all settings, with ports from YAML. */
export const forwardConfig = section(
  {
    ports: items(portSection, { help: 'Ports to open and the endpoints behind them.' }),
    ...programFields,
  },
  {
    *check({ ports, connect }) {
      yield* longEndpointIds('ports', ports, connect.tenantId)
      if (ports.length === 0) yield 'no ports configured'
    },
  },
)

/** `piko forward tcp`: one port, named by arguments. */
export const forwardTcpConfig = section(programFields)

export type ForwardConfig = ConfigOf<typeof forwardConfig>
export type ForwardTcpConfig = ConfigOf<typeof forwardTcpConfig>
