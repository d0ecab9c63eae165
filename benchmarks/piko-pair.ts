import { resolve } from 'node:path'
import type { TlsSetup } from '../test/support/tls-setup.ts'
import { freePorts } from './free-ports.ts'
import { words } from './options.ts'
import type { BenchOptions, PeerCommands } from './options.ts'

type ServerPort = 'proxy' | 'upstream' | 'admin' | 'gossip'
export type ServerPorts = Readonly<Record<ServerPort, number>>

/** The commands of a server and an agent, and the endpoint between them. */
export interface PairCommands {
  server(ports: ServerPorts, join?: number): readonly string[]
  agent(ports: ServerPorts, backendPort: number): readonly string[]
  readonly header: string
}

export const ENDPOINT_ID = 'bench'

export async function serverPorts(): Promise<ServerPorts> {
  return freePorts('proxy', 'upstream', 'admin', 'gossip')
}

/** The commands of this build, with all features on: access log, metrics. */
export function ourCommands(
  options: Pick<BenchOptions, 'piko' | 'serverFlags' | 'agentFlags'>,
): PairCommands {
  return commandsOf([process.execPath, resolve(options.piko)], options)
}

/** The commands of any program that takes the flags of Piko. */
export function commandsOf(
  piko: readonly string[],
  {
    serverFlags = [],
    agentFlags = [],
  }: Partial<Pick<BenchOptions, 'serverFlags' | 'agentFlags'>> = {},
): PairCommands {
  return {
    server: (ports, join) => [
      ...piko,
      'server',
      ...bindFlags(ports),
      ...(join === undefined ? [] : ['--cluster.join', `127.0.0.1:${join}`]),
      ...serverFlags,
    ],
    agent: (ports, backendPort) => [
      ...piko,
      ...agentWords(ENDPOINT_ID, ports, backendPort),
      ...agentFlags,
    ],
    header: `x-piko-endpoint: ${ENDPOINT_ID}`,
  }
}

/** The same commands with TLS on the proxy port and on the tunnel, if there is a setup. */
export function withTls(plain: PairCommands, tls: TlsSetup | undefined): PairCommands {
  if (tls === undefined) return plain
  const { cert, key } = tls.server
  const flags = ['proxy', 'upstream'].flatMap((port) => [
    `--${port}.tls.cert=${cert}`,
    `--${port}.tls.key=${key}`,
  ])
  return {
    server: (ports, join) => [...plain.server(ports, join), ...flags],
    agent: (ports, backendPort) => [
      ...plain.agent(ports, backendPort).map((word) => word.replace(/^http:/, 'https:')),
      ...tls.clientFlags('--connect.tls'),
    ],
    header: plain.header,
  }
}

/**
 * The commands of a peer: filled in if they have placeholders, else completed with Piko's flags.
 */
export function peerCommands({ server, agent, header }: PeerCommands): PairCommands {
  const endpointId = header.slice(header.indexOf(':') + 1).trim()
  return {
    server: (ports) =>
      isTemplate(server) ? fill(server, ports) : [...words(server), ...bindFlags(ports)],
    agent: (ports, backend) => {
      if (isTemplate(agent)) return fill(agent, { ...ports, backend })
      const [program = '', ...given] = words(agent)
      // The command may be `piko agent` or `piko agent http my-endpoint 3000`: only its flags are
      // kept.
      const flags = given.filter((word) => word.startsWith('--'))
      return [program, ...agentWords(endpointId, ports, backend), ...flags]
    },
    header,
  }
}

function agentWords(endpointId: string, ports: ServerPorts, backendPort: number): string[] {
  const url = `http://127.0.0.1:${ports.upstream}`
  return ['agent', 'http', endpointId, `127.0.0.1:${backendPort}`, '--connect.url', url]
}

/** The flags for the ports of a server. */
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

function fill(command: string, ports: Readonly<Record<string, number>>): string[] {
  return words(command).map((word) =>
    word.replace(PLACEHOLDER, (whole, name: string) => String(ports[name] ?? whole)),
  )
}
