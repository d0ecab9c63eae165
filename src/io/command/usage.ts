import { CodedError } from '#std/errors.ts'

/** An invalid command line. The message describes the correct usage. */
export class UsageError extends CodedError<'usage'> {
  override readonly name = 'UsageError'

  constructor(message: string) {
    super('usage', message)
  }
}

/** The parts of a command that appear in its usage line. */
export interface Usage {
  readonly words: readonly string[]
  readonly arguments: string
}

/** Formats the usage line for help and errors: `piko agent tcp <endpoint> <addr> [flags]`. */
export function formatUsage({ words, arguments: argumentSyntax }: Usage): string {
  return ['piko', ...words, argumentSyntax, '[flags]'].filter((part) => part !== '').join(' ')
}

/**
 * Checks the positional arguments against a command's declaration, such as `<endpoint> <addr>` or
 * `[server|agent] <file>`. Arguments in the same brackets must be given together or not at all.
 * Throws a UsageError naming the missing or unexpected argument.
 */
export function checkArguments(command: Usage, args: readonly string[]): void {
  const groups = (command.arguments.match(/\[[^\]]*\]|\S+/g) ?? []).map((group) => ({
    isOptional: group.startsWith('['),
    names: group.replaceAll(/[[\]]/g, '').split(' '),
  }))
  if (getValidCounts(groups).has(args.length)) return
  const names = groups.flatMap((group) => group.names)
  const requiredNames = groups.flatMap((group) => (group.isOptional ? [] : group.names))
  const missingName = (args.length < requiredNames.length ? requiredNames : names)[args.length]
  const problem =
    missingName === undefined
      ? `unexpected argument ${JSON.stringify(args[names.length])}`
      : `${missingName} is missing`
  throw new UsageError(`${problem}; usage: ${formatUsage(command)}`)
}

interface ArgumentGroup {
  readonly isOptional: boolean
  readonly names: readonly string[]
}

/** Returns every number of positional arguments that the command accepts. */
function getValidCounts(groups: readonly ArgumentGroup[]): ReadonlySet<number> {
  let counts = new Set([0])
  for (const { isOptional, names } of groups) {
    const extendedCounts = [...counts].map((count) => count + names.length)
    counts = new Set(isOptional ? [...counts, ...extendedCounts] : extendedCounts)
  }
  return counts
}
