import { JOIN_KEY_PATTERN, joinKeyHash, joinKeyId } from '#io/auth/keys/join-key-format.ts'
import { parseFlags } from '#io/config/read/flags.ts'
import { type ConfigOf, type Section, walkLeaves } from '#io/config/schema/section.ts'
import { type Command, type CommandContext, defineCommand, NO_FLAGS } from '#io/command/command.ts'
import { withAdminContext } from '../contexts/admin-context.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { AdminError } from './admin-client.ts'
import { type ApiConfig, resourceConfig } from './settings.ts'
import { UsageError } from '#io/command/usage.ts'
import { ApiOutput } from './api-output.ts'
import { ApiSession, type Collection, isNotFound, type Query, type Route } from './api-session.ts'
import { formatCell } from './text-table.ts'

/** Turns the descriptions in `../resources` into commands. */

export interface ApiCommand extends Command {
  /** The operations that the command exposes. A test checks that no operation is missing. */
  readonly routes: readonly Route[]
}

export interface ApiInvocation<Flags extends Section = Section> {
  readonly api: ApiSession
  readonly output: ApiOutput
  readonly flags: ConfigOf<Flags>
  /** The command's argument, or empty. */
  readonly id: string
  readonly config: ApiConfig
  readonly context: CommandContext
}

interface CommandSpec<Flags extends Section> {
  /** `<noun> <verb>`. */
  readonly name: string
  readonly arguments?: string
  /** What the command does, for errors. Needed if the argument may contain a secret. */
  readonly action?: string
  /** Converts an argument that may be a join key to its ID. Without it, join keys are refused. */
  readonly toJoinKeyId?: (text: string) => string
  readonly summary: string
  /** What the summary does not say. */
  readonly description?: string
  /** The arguments of each example. By default there is one, without arguments. */
  readonly examples?: readonly string[]
  readonly flags?: Flags
}

interface RequestSpec<Flags extends Section> {
  readonly route: Route
  readonly query?: (flags: ConfigOf<Flags>) => Query
}

interface CustomSpec<Item, Flags extends Section> extends CommandSpec<Flags> {
  readonly routes: readonly Route[]
  /** The collection that the argument is from. An unknown name gets a suggestion from it. */
  readonly of?: Collection<Item>
  readonly run: (invocation: ApiInvocation<Flags>) => Promise<void>
}

interface ListSpec<Item, Flags extends Section> extends Omit<
  CommandSpec<Flags> & RequestSpec<Flags>,
  'name' | 'route'
> {
  /** Applies the flags for which the route has no query parameter. */
  readonly isListed?: (item: Item, flags: ConfigOf<Flags>) => boolean
}

interface GetSpec<Item, Flags extends Section> extends CommandSpec<Flags>, RequestSpec<Flags> {
  readonly of?: Collection<Item>
}

interface WriteSpec<Item, Flags extends Section> extends GetSpec<Item, Flags> {
  /** What was done, with `%s` for the argument: `node %s drained`. */
  readonly done: string | ((result: Readonly<Record<string, unknown>>) => string)
  /** For a write that is stored even if it matches nothing, or not all that it was meant to. */
  readonly unmatched?: {
    /** Returns the warning to print first, or undefined if the write matched. */
    readonly check: (
      invocation: ApiInvocation<Flags>,
      result: Readonly<Record<string, unknown>>,
    ) => Promise<string | undefined>
    /** Replaces `done` after a warning. */
    readonly done: string
  }
  readonly body?: (flags: ConfigOf<Flags>, id: string) => Record<string, unknown>
  readonly before?: (invocation: ApiInvocation<Flags>) => Promise<void>
  readonly after?: (invocation: ApiInvocation<Flags>) => Promise<void>
}

/** Defines the command that prints a collection. */
export function listCommand<Item, Flags extends Section>(
  collection: Collection<Item>,
  { isListed = () => true, ...spec }: ListSpec<Item, Flags>,
): ApiCommand {
  return customCommand<Item, Flags>({
    ...spec,
    name: collection.command,
    routes: [collection.route],
    async run({ api, output, flags }) {
      const items = await api.list(collection, spec.query?.(flags))
      output.list(
        collection,
        items.filter((item) => isListed(item, flags)),
      )
    },
  })
}

/** Defines a command that prints one object. */
export function getCommand<Item, Flags extends Section>(spec: GetSpec<Item, Flags>): ApiCommand {
  return customCommand<Item, Flags>({
    ...spec,
    routes: [spec.route],
    run: async ({ api, output, flags }) =>
      output.details(await api.call(spec.route, { query: spec.query?.(flags) })),
  })
}

/** Defines a command that makes one change and prints it. */
export function writeCommand<Item, Flags extends Section>(
  spec: WriteSpec<Item, Flags>,
): ApiCommand {
  return customCommand<Item, Flags>({
    ...spec,
    routes: [spec.route],
    run: async (invocation) => runWrite(invocation, spec),
  })
}

export async function runWrite<Flags extends Section>(
  invocation: ApiInvocation<Flags>,
  {
    route,
    query,
    body,
    done,
    unmatched,
    before,
    after,
  }: Omit<WriteSpec<never, Flags>, keyof CommandSpec<Flags> | 'of'>,
): Promise<void> {
  const { api, output, flags, id, context } = invocation
  await before?.(invocation)
  const result = await api.call<Record<string, unknown>>(route, {
    query: query?.(flags),
    body: body?.(flags, id),
    headers: { prefer: 'changes' },
  })
  const warning = await unmatched?.check(invocation, result)
  if (warning !== undefined) context.warn(`piko: warning: ${formatCell(warning)}\n`)
  const summary = unmatched && warning !== undefined ? unmatched.done : done
  output.written(
    (typeof summary === 'string' ? summary : summary(result)).replace('%s', () =>
      JSON.stringify(id),
    ),
    result,
  )
  await after?.(invocation)
}

function describeAction({ name, action, summary }: CommandSpec<Section>, id: string): string {
  const [noun, verb] = name.split(' ')
  if (action !== undefined) return action
  if (verb === 'list') return `get ${noun}s`
  return id === ''
    ? summary.replace(/^./, (letter) => letter.toLowerCase())
    : `${verb} ${noun} ${JSON.stringify(id)}`
}

/** Defines a command that makes its own calls and prints its own output. */
export function customCommand<Item, Flags extends Section>(
  spec: CustomSpec<Item, Flags>,
): ApiCommand {
  const { name, summary, description = '', examples = [''], routes } = spec
  const command = defineCommand({
    words: name.split(' '),
    arguments: spec.arguments ?? '',
    summary,
    description: `${summary}. ${description}`.trimEnd(),
    examples: examples.map((example) => `piko ${name} ${example}`.trimEnd()),
    root: resourceConfig,
    ...(spec.flags && { flags: spec.flags }),
    async run(invocation) {
      const {
        flags,
        context,
        positionals: [argument = ''],
      } = invocation
      const id = spec.toJoinKeyId?.(argument) ?? argument
      const config = withAdminContext(invocation)
      const action = describeAction(spec, id)
      const api = new ApiSession({ config, context, id, action })
      const output = new ApiOutput(context, config.output)
      await spec.run({ api, output, flags, id, config, context }).catch(async (error: unknown) => {
        if (error instanceof AdminError && error.status === 401)
          throw new AdminError(`${error.message}; "piko login" saves a token`)
        if (!isNotFound(error) || error.serverCode === 'unknown-operation') throw error
        const isOtherTenant = error.serverCode === 'tenant-not-found' && spec.of?.key !== 'tenants'
        const hint = isOtherTenant
          ? 'see "piko tenant list"'
          : spec.of && (await api.suggest(spec.of))
        throw new AdminError([error.message, hint].filter(Boolean).join('; '))
      })
      return ExitCode.ok
    },
  })
  const execute: Command['execute'] = async (argv, context) => {
    if (spec.toJoinKeyId === undefined) rejectJoinKeys(argv)
    rejectRepeatedFlags(spec.flags ?? NO_FLAGS, argv)
    return command.execute(argv, context)
  }
  return { ...command, routes, execute }
}

/** A node would log the key, and a command such as `token revoke` would seem to have revoked it. */
function rejectJoinKeys(argv: readonly string[]): void {
  for (const word of argv) {
    const match = JOIN_KEY_PATTERN.exec(word.replace(/^--[^=]*=/, '').trim())
    if (match?.index !== 0) continue
    const id = joinKeyId(joinKeyHash(match[0]))
    throw new UsageError(
      `this command does not take a join key, so nothing was sent; use "piko join-key delete ` +
        `${id}" or "piko device list --search ${id}"`,
    )
  }
}

/** With `--path /a --path /b`, the last value would win and leave `/a` unprotected. */
function rejectRepeatedFlags(flags: Section, argv: readonly string[]): void {
  const occurrences = parseFlags([flags], argv).flags
  for (const { flag = '', setting } of walkLeaves(flags)) {
    const values = new Set(occurrences.get(flag)?.map(({ text }) => text))
    if (setting.node === 'field' && values.size > 1)
      throw new UsageError(`--${flag} takes one value, but got ${values.size}`)
  }
}
