/** For how long a machine has shown one process that it is alive. It is sent between nodes. */
export interface MachineSpan {
  /** The `listedId` of the agent. */
  readonly id: string
  /** See `machineOf`. */
  readonly machine: string
  readonly address: string
  /** The time since its oldest tunnel opened. */
  readonly openForMs: number
  /** The time since its last byte. */
  readonly quietForMs: number
}

/** In a feed: the tunnels of an agent at this one process come from several machines. */
export const SEVERAL_MACHINES = '*'

/**
 * Where a tunnel comes from: the id that the agent sent for its token, or else its address. The id
 * is better, because one machine can have several addresses. Undefined for an ordinary token, and
 * for one from a node of 0.3.0, which does not say whether the agent sent an id.
 */
export function machineOf(claimed: string | undefined, address: string): string | undefined {
  return claimed === '' ? `at ${address}` : claimed
}

/**
 * Whether these are two machines. Agents add the part after `--` for their folder. Those of 0.3.0
 * do not, and may run beside a newer one during an upgrade.
 */
export function areApart(one: string, other: string): boolean {
  return one !== other && !one.startsWith(`${other}--`) && !other.startsWith(`${one}--`)
}

/** The one machine in the list, or SEVERAL_MACHINES; undefined if none is known. */
export function soleMachine(machines: readonly (string | undefined)[]): string | undefined {
  const known = machines.filter((machine) => machine !== undefined)
  return known.every((machine) => machine === known[0]) ? known[0] : SEVERAL_MACHINES
}
