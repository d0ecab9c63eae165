import type { Arbitrary } from 'fast-check'

/** An interface for untrusted input, with the properties that must hold for any input. */
export interface FuzzTarget {
  readonly name: string
  readonly inputs: Arbitrary<unknown>
  /** Throws if a property does not hold, or if the input took too much processor time. */
  readonly check: (input: unknown) => void | Promise<void>
  /** Starts the tested program. Its cost does not count for an input. */
  readonly prepare?: (() => Promise<void>) | undefined
  /** Stops the tested program. */
  readonly dispose?: (() => Promise<void>) | undefined
}

/** The maximum processor time for one input. More would allow a denial of service. */
const CPU_MS_MAX = 1_000

export function fuzzTarget<Input>(
  name: string,
  inputs: Arbitrary<Input>,
  check: (input: Input) => void | Promise<void>,
  life: Pick<FuzzTarget, 'prepare' | 'dispose'> = {},
): FuzzTarget {
  return {
    ...life,
    name,
    inputs,
    check: async (input) => {
      const before = process.cpuUsage()
      await check(input as Input)
      const { user, system } = process.cpuUsage(before)
      const cpuMs = (user + system) / 1_000
      if (cpuMs > CPU_MS_MAX) throw new Error(`one input took ${Math.round(cpuMs)} ms`)
    },
  }
}
