/** The time span during which one process has seen a machine active. Sent between nodes. */
export interface MachineSpan {
  /** The agent's `listedId`. */
  readonly id: string
  /** See `getMachineId`. */
  readonly machine: string
  readonly address: string
  /** The time since the machine's oldest tunnel opened. */
  readonly openForMs: number
  /** The time since the machine last sent data. */
  readonly quietForMs: number
}

/** A feed's `machine` value when an agent's tunnels to one process come from several machines. */
export const SEVERAL_MACHINES = '*'

/**
 * Identifies the machine behind a tunnel: the ID that the agent sent with its token request, or
 * else its address. The ID is preferred, because one machine can have several addresses. Returns
 * undefined for an ordinary token, and for a token issued by a 0.3.0 node, which does not say
 * whether the agent sent an ID.
 */
export function getMachineId(claimed: string | undefined, address: string): string | undefined {
  return claimed === '' ? `at ${address}` : claimed
}

/**
 * Whether two IDs refer to different machines. Agents append `--` and a suffix for their directory.
 * 0.3.0 agents do not, and may run alongside a newer agent during an upgrade.
 */
export function areDifferentMachines(a: string, b: string): boolean {
  return a !== b && !a.startsWith(`${b}--`) && !b.startsWith(`${a}--`)
}

/**
 * Returns the single machine in the list, SEVERAL_MACHINES if they differ, or undefined if none is
 * known.
 */
export function summarizeMachines(machines: readonly (string | undefined)[]): string | undefined {
  const machineIds = machines.filter((machine) => machine !== undefined)
  return machineIds.every((machine) => machine === machineIds[0]) ? machineIds[0] : SEVERAL_MACHINES
}
