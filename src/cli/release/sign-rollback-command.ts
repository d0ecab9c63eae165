import type { Build } from '#core/protocol/updates.ts'
import { type Command, definePlainCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { UsageError } from '#io/command/usage.ts'
import { duration } from '#io/config/schema/number-fields.ts'
import { list, section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { signRollback } from '#io/release/rollback-statement.ts'
import { isNewerVersion } from '#io/release/version-order.ts'
import { identifyPrograms, parseBuildReference, type Programs } from './identify-programs.ts'
import { readUpdateKey } from './read-key-file.ts'

const signRollbackCommand = definePlainCommand({
  words: ['release', 'sign-rollback'],
  arguments: '',
  summary: 'Sign a statement that takes a bad release back',
  description:
    'Prints a statement for "piko release publish". A device that runs the bad build returns to ' +
    'its previous program if --to names it, and no device that has seen the statement installs ' +
    'the bad build again. Name a build as for "piko release sign", or by its signature from the ' +
    'same key, which may have expired. The command needs no network.',
  examples: [
    'piko release sign-rollback --key-file update.pem --from bad.cjs --to old.cjs > rollback.sig',
    'piko release sign-rollback --key-file update.pem --from piko.sig --to old.sig > rollback.sig',
  ],
  flags: section({
    keyFile: text({
      ifEmpty: 'refused',
      help: 'Private key that the devices pin now, after any key rotation. Required.',
    }),
    from: list({ ifEmpty: 'refused', help: 'The bad build, or its signature. Required.' }),
    to: list({
      ifEmpty: 'refused',
      help: 'Builds to return to: files, signatures or <version>@<sha256>. Required.',
    }),
    ttlMs: duration({
      default: '30d',
      min: '1s',
      max: '366d',
      help: 'How long devices accept the statement.',
    }),
  }),
  async run({ flags, context }) {
    const key = await readUpdateKey(flags.keyFile)
    if (flags.from.length === 0 || flags.to.length === 0)
      throw new UsageError('--from and --to are required')
    const bad = await Promise.all(flags.from.map(async (path) => identifyPrograms(path, key)))
    const earlier = await Promise.all(
      flags.to.map(async (name) => parseBuildReference(name) ?? identifyPrograms(name, key)),
    )
    const [from, to] = [listBuilds(bad), listBuilds(earlier)]
    const [version = '', otherVersion] = new Set(from.map((build) => build.version))
    if (otherVersion !== undefined)
      throw new UsageError(`--from has both ${version} and ${otherVersion}; sign one at a time`)
    const notOlder = to.find((build) => !isNewerVersion(version, build.version))
    if (notOlder !== undefined)
      throw new UsageError(`--to must be older than ${version}, but has ${notOlder.version}`)

    const exp = Math.ceil((Date.now() + flags.ttlMs) / 1_000)
    const statement = { version, from: from.map(({ sha256 }) => sha256), to, exp }
    context.print(`${await signRollback(statement, key)}\n`)
    for (const name of [...bad, ...earlier].flatMap(({ unknownArchives }) => unknownArchives))
      context.warn(
        `piko: warning: the program in ${name} is covered only if you name that archive\n`,
      )
    const expiry = new Date(exp * 1_000).toISOString()
    context.warn(
      `Signed the rollback of ${version}. The statement expires at ${expiry}.\n` +
        formatBuilds('from', from) +
        formatBuilds('to  ', to) +
        'Next, run: piko release publish rollback.sig\n',
    )
    return ExitCode.ok
  },
})

function listBuilds(programs: readonly Programs[]): Build[] {
  const builds = programs.flatMap((program) => program.builds)
  return [...new Map(builds.map((build) => [`${build.version}@${build.sha256}`, build])).values()]
}

function formatBuilds(label: string, builds: readonly Build[]): string {
  return builds.map(({ version, sha256 }) => `  ${label}  ${version}@${sha256}\n`).join('')
}

export const COMMANDS: readonly Command[] = [signRollbackCommand]
