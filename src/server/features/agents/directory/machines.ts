/** The time span during which one process has seen a machine active. Sent between nodes. */
export interface MachineSpan {
  /** The agent's unique ID in the agent list (see `toAgentDirectoryId`). */
  readonly id: string
  /** The machine ID (see `getMachineId`). */
  readonly machine: string
  readonly address: string
  /** The time since the machine's oldest tunnel opened. */
  readonly openForMs: number
  /** The time since the machine last sent data. */
  readonly quietForMs: number
}

/**
 * The placeholder machine ID for an agent whose tunnels to one process come from several machines.
 */
export const SEVERAL_MACHINES = '*'

/**
 * Identifies the machine behind a tunnel: the ID that the agent sent with its token request, or
 * else its address. The ID is preferred, because one machine can have several addresses. Returns
 * undefined if the agent is not enrolled.
 */
export function getMachineId(reportedId: string | undefined, address: string): string | undefined {
  return reportedId === '' ? `at ${address}` : reportedId
}

/**
 * Whether two machine IDs refer to different machines. An ID may end in `--` and a
 * directory-specific suffix. `<id>` and `<id>--<suffix>` count as the same machine.
 */
export function areDifferentMachines(a: string, b: string): boolean {
  return a !== b && !a.startsWith(`${b}--`) && !b.startsWith(`${a}--`)
}

/**
 * Returns the machine ID shared by all entries, SEVERAL_MACHINES if they differ, or undefined if no
 * ID is known.
 */
export function summarizeMachines(machines: readonly (string | undefined)[]): string | undefined {
  const machineIds = machines.filter((machine) => machine !== undefined)
  return machineIds.every((machine) => machine === machineIds[0]) ? machineIds[0] : SEVERAL_MACHINES
}
