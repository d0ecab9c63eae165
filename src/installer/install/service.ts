import type { HostPort } from '#std/host-port.ts'
import type { ServiceNames } from './service-names.ts'
import type { UpdateSettings } from './update-settings.ts'

/** A program and the settings to run it with. `argv` contains no secrets. */
export interface Service {
  readonly names: ServiceNames
  readonly argv: readonly string[]
  /** The contents of the slot's `privateDir`, by file name. */
  readonly privateFiles: ReadonlyMap<string, string | Buffer>
  readonly variables: ReadonlyMap<string, string>
  readonly cwd: string
  readonly configFile: string | undefined
  /** The files that the service reads in place. */
  readonly referencedFiles: readonly string[]
  /** The Unix sockets that an agent forwards to. */
  readonly unixSockets: readonly string[]
  /** The state directory. Empty for an agent that does not use enrollment. */
  readonly stateDir: string
  readonly gracePeriodMs: number
  readonly isClusterNode: boolean
  /** The addresses for systemd to keep open while the service restarts. */
  readonly socketAddresses: readonly HostPort[]
  readonly requiredPorts?: readonly RequiredPort[]
  /** Notes to print for the operator. */
  readonly notes: readonly string[]
  /** Whether it has the installed agent's settings, apart from those that the command sets. */
  readonly keepsSettings?: boolean
  readonly listenerChanges?: ListenerChanges | undefined
  readonly keptProgram?: KeptProgram
  /** Set for an agent with automatic updates. */
  readonly updates?: UpdateSettings | undefined
}

/** A port without which a node does not start. */
export interface RequiredPort {
  readonly name: string
  readonly protocol: 'tcp' | 'udp'
  readonly address: HostPort
}

/** How an installation changes an agent's listeners, by endpoint ID. */
export interface ListenerChanges {
  readonly added: readonly string[]
  readonly changed: readonly string[]
  readonly removed: readonly string[]
  readonly kept: readonly string[]
  /** Whether every listener in `changed` is a network listener, before and after. */
  readonly changesOnlyNetworks: boolean
  /** The allowlist entries that an endpoint gains and loses, each as `<entry> on <endpoint>`. */
  readonly allowed: readonly string[]
  readonly disallowed: readonly string[]
}

/** The installed program, if an installation keeps it. */
export interface KeptProgram {
  /** As `piko version` prints it. Undefined if the program does not run. */
  readonly version: string | undefined
  /** Whether it is the same build as this installer. */
  readonly isThisBuild: boolean
  readonly keepsNode: boolean
}
