import { parseArgs } from 'node:util'

/** The demo's options. Port 0 selects any free port. */
export interface DemoOptions {
  readonly endpointId: string
  readonly nodes: number
  readonly proxyPort: number
  readonly upstreamPort: number
  readonly adminPort: number
  readonly servicePort: number
}

export const USAGE = `Usage: npm run demo -- [flags]

  --endpoint <id>          Endpoint to register. (default my-demo)
  --nodes <count>          Number of nodes to start. (default 3)
  --proxy-port <port>      Load balancer port for client requests. (default 8000)
  --upstream-port <port>   Load balancer port for agent connections. (default 8001)
  --admin-port <port>      Load balancer port for the admin API. (default 8002)
  --service-port <port>    Port that the sample service listens on. (default: any free port)

Port 0 selects any free port.
`

/** Parses the command-line flags. Returns an error message if a flag is invalid. */
export function parseOptions(argv: readonly string[]): DemoOptions | string {
  try {
    const { values } = parseArgs({
      args: [...argv],
      options: {
        endpoint: { type: 'string', default: 'my-demo' },
        nodes: { type: 'string', default: '3' },
        'proxy-port': { type: 'string', default: '8000' },
        'upstream-port': { type: 'string', default: '8001' },
        'admin-port': { type: 'string', default: '8002' },
        'service-port': { type: 'string', default: '0' },
      },
    })
    return {
      endpointId: values.endpoint,
      nodes: parseNodeCount(values.nodes),
      proxyPort: parsePort('proxy', values['proxy-port']),
      upstreamPort: parsePort('upstream', values['upstream-port']),
      adminPort: parsePort('admin', values['admin-port']),
      servicePort: parsePort('service', values['service-port']),
    }
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

function parseNodeCount(text: string): number {
  if (!/^[1-9]\d?$/.test(text) || Number(text) > 64)
    throw new RangeError(`--nodes must be an integer from 1 to 64, but got "${text}"`)
  return Number(text)
}

function parsePort(name: string, text: string): number {
  if (!/^\d{1,5}$/.test(text) || Number(text) > 65_535) {
    throw new RangeError(`--${name}-port must be an integer from 0 to 65535, but got "${text}"`)
  }
  return Number(text)
}
