import { resolve } from 'node:path'
import type { TlsSetup } from '#test/support/tls/tls-setup.ts'
import { freePorts } from './free-ports.ts'
import { splitCommandLine } from './options.ts'
import type { BenchOptions, PeerCommands } from './options.ts'

type ServerPort = 'proxy' | 'upstream' | 'admin' | 'gossip'
export type ServerPorts = Readonly<Record<ServerPort, number>>

/**
 * The command lines of a server and its agent, and the request header that selects the agent's
 * endpoint.
 */
export interface PairCommands {
  server(ports: ServerPorts, join?: number): readonly string[]
  agent(ports: ServerPorts, backendPort: number): readonly string[]
  readonly header: string
}

export const ENDPOINT_ID = 'bench'

export async function serverPorts(): Promise<ServerPorts> {
  return freePorts('proxy', 'upstream', 'admin', 'gossip')
}

/** Returns the command lines for the current build, with the access log and metrics enabled. */
export function buildCurrentCommands(
  options: Pick<BenchOptions, 'piko' | 'serverFlags' | 'agentFlags'>,
  nodeFlags: readonly string[] = [],
): PairCommands {
  return withFlags(buildCommands([process.execPath, ...nodeFlags, resolve(options.piko)]), options)
}

/** Returns the server and agent command lines for any program that accepts Piko's flags. */
export function buildCommands(piko: readonly string[]): PairCommands {
  return {
    server: (ports, join) => [
      ...piko,
      'server',
      ...bindFlags(ports),
      ...(join === undefined ? [] : ['--cluster.join', `127.0.0.1:${join}`]),
    ],
    agent: (ports, backendPort) => [...piko, ...buildAgentArgs(ENDPOINT_ID, ports, backendPort)],
    header: `x-piko-endpoint: ${ENDPOINT_ID}`,
  }
}

export function withFlags(
  commands: PairCommands,
  { serverFlags = [], agentFlags = [] }: Partial<Pick<BenchOptions, 'serverFlags' | 'agentFlags'>>,
): PairCommands {
  return {
    server: (ports, join) => [...commands.server(ports, join), ...serverFlags],
    agent: (ports, backendPort) => [...commands.agent(ports, backendPort), ...agentFlags],
    header: commands.header,
  }
}

/**
 * Adds the flags that enable TLS on the proxy port and the tunnel. Returns the commands unchanged
 * if `tls` is undefined.
 */
export function withTls(plainCommands: PairCommands, tls: TlsSetup | undefined): PairCommands {
  if (tls === undefined) return plainCommands
  const { cert, key } = tls.server
  const flags = ['proxy', 'upstream'].flatMap((port) => [
    `--${port}.tls.cert=${cert}`,
    `--${port}.tls.key=${key}`,
  ])
  return {
    server: (ports, join) => [...plainCommands.server(ports, join), ...flags],
    agent: (ports, backendPort) => [
      ...plainCommands.agent(ports, backendPort).map((arg) => arg.replace(/^http:/, 'https:')),
      ...tls.clientFlags('--connect.tls'),
    ],
    header: plainCommands.header,
  }
}

/**
 * Returns the command lines for a third-party server and agent. Port placeholders are substituted.
 * A command without placeholders gets Piko's flags appended instead.
 */
export function peerCommands({ server, agent, header }: PeerCommands): PairCommands {
  const endpointId = header.slice(header.indexOf(':') + 1).trim()
  return {
    server: (ports) =>
      isTemplate(server)
        ? fillPlaceholders(server, ports)
        : [...splitCommandLine(server), ...bindFlags(ports)],
    agent: (ports, backend) => {
      if (isTemplate(agent)) return fillPlaceholders(agent, { ...ports, backend })
      const [program = '', ...userArgs] = splitCommandLine(agent)
      // The command may be `piko agent` or `piko agent http my-endpoint 3000`. Keep only the
      // program and its flags, and replace the positional arguments.
      const flags = userArgs.filter((arg) => arg.startsWith('--'))
      return [program, ...buildAgentArgs(endpointId, ports, backend), ...flags]
    },
    header,
  }
}

function buildAgentArgs(endpointId: string, ports: ServerPorts, backendPort: number): string[] {
  const url = `http://127.0.0.1:${ports.upstream}`
  return ['agent', 'http', endpointId, `127.0.0.1:${backendPort}`, '--connect.url', url]
}

/** Returns the `bind-addr` flags for all of a server's ports. */
export function bindFlags(ports: ServerPorts): string[] {
  const sections = {
    proxy: ports.proxy,
    upstream: ports.upstream,
    admin: ports.admin,
    'cluster.gossip': ports.gossip,
  }
  return Object.entries(sections).flatMap(([section, port]) => [
    `--${section}.bind-addr`,
    `127.0.0.1:${port}`,
  ])
}

const PLACEHOLDER = /\{(\w+)\}/g

function isTemplate(command: string): boolean {
  return command.search(PLACEHOLDER) !== -1
}

function fillPlaceholders(command: string, ports: Readonly<Record<string, number>>): string[] {
  return splitCommandLine(command).map((arg) =>
    arg.replace(PLACEHOLDER, (placeholder, name: string) => String(ports[name] ?? placeholder)),
  )
}
