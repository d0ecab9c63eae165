import { parseArgs } from 'node:util'

/** A flag of a campaign: `--<name> <value>`. */
export interface FlagSpec {
  /** The value's name in the help text. */
  readonly value: string
  readonly help: string
  readonly default?: string
}

/** A long test that runs on demand: `npm run long-test -- <name> [flags]`. */
export interface CampaignCommand {
  readonly name: string
  /** One line of the list of campaigns. */
  readonly summary: string
  readonly flags: Readonly<Record<string, FlagSpec>>
  /** Why it cannot run on this machine; undefined when it can. */
  readonly findMissingPrerequisite?: () => string | undefined
  /** Prints a report. Returns whether all checks passed. Throws a UsageError. */
  readonly run: (flags: Flags) => Promise<boolean> | boolean
}

/** The command line is invalid. The message explains the error. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** The values of a campaign's flags. Every method throws a UsageError that names the flag. */
export class Flags {
  private readonly values: Readonly<Record<string, string | undefined>>

  private constructor(values: Readonly<Record<string, string | undefined>>) {
    this.values = values
  }

  static parse(specs: CampaignCommand['flags'], args: readonly string[]): Flags {
    const options = Object.fromEntries(
      Object.keys(specs).map((name) => [name, { type: 'string' as const }]),
    )
    try {
      const { values } = parseArgs({ args: [...args], options })
      const defaults = Object.entries(specs).map(([name, spec]) => [name, spec.default] as const)
      return new Flags({ ...Object.fromEntries(defaults), ...values })
    } catch (cause) {
      throw new UsageError((cause as Error).message, { cause })
    }
  }

  text(name: string): string | undefined {
    return this.values[name]
  }

  /** A number above 0. */
  number(name: string): number {
    const text = this.values[name]
    const number = Number(text)
    if (text !== undefined && Number.isFinite(number) && number > 0) return number
    throw new UsageError(`--${name} takes a number above 0, not ${text}`)
  }

  /** A whole number; `otherwise` without the flag. */
  seed(name: string, otherwise: () => number): number {
    const text = this.values[name]
    if (text === undefined) return otherwise()
    if (/^\d{1,15}$/.test(text)) return Number(text)
    throw new UsageError(`--${name} takes a whole number, not ${text}`)
  }

  /** One of the `known` names; all of them without the flag. */
  choice<Name extends string>(name: string, known: readonly Name[]): readonly Name[] {
    const text = this.values[name]
    if (text === undefined) return known
    return text.split(',').map((wanted) => {
      const found = known.find((candidate) => candidate === wanted)
      if (found !== undefined) return found
      throw new UsageError(`--${name} takes ${known.join(', ')}, not ${wanted}`)
    })
  }
}

/** A random seed. Each campaign prints its seed. */
export function randomSeed(): number {
  return Math.floor(Math.random() * 2 ** 31)
}
