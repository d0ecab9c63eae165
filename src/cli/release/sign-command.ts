import { formatUpdateKeys, parseUpdateKeys, signRelease } from '#io/release/release-signature.ts'
import { duration } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { type Command, definePlainCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { describeBuild, describeRunningBuild } from './describe-build.ts'
import { readKeyFile, readUpdateKey } from './read-key-file.ts'

const signCommand = definePlainCommand({
  words: ['release', 'sign'],
  arguments: '[<build>]',
  summary: 'Sign a build, so that devices accept it as an update',
  description:
    'Prints a signature for piko.cjs, for the directory that "make release" built, or by default ' +
    'for this program. It covers the version and the hash of each file. The command needs no ' +
    'network. Keep the key off the nodes: its holder can run code as root on every device that ' +
    'pins it.',
  examples: [
    'piko release sign --key-file update.pem > piko.sig',
    'piko release sign build/piko.cjs --key-file update.pem --ttl 7d > piko.sig',
    'piko release sign --key-file update.pem --pin-keys new-update.pub > piko.sig',
  ],
  flags: section({
    keyFile: text({
      ifEmpty: 'refused',
      help: 'Private key from "piko key generate". Use a key that signs nothing else. Required.',
    }),
    ttlMs: duration({
      default: '30d',
      min: '1s',
      max: '366d',
      help: 'How long devices accept the signature. An installed build keeps running after that.',
    }),
    pinKeys: text({
      ifEmpty: 'refused',
      help: 'File of public keys that replace all pinned keys on a device that installs the build.',
    }),
  }),
  async run({ flags, positionals: [path], context }) {
    const key = await readUpdateKey(flags.keyFile)
    const keysToPin =
      flags.pinKeys === ''
        ? undefined
        : formatUpdateKeys(await readKeyFile('--pin-keys', flags.pinKeys, parseUpdateKeys))
    const { version, files } = path === undefined ? describeRunningBuild() : describeBuild(path)
    const exp = Math.ceil((Date.now() + flags.ttlMs) / 1_000)
    context.print(`${await signRelease({ version, files, exp, pin_keys: keysToPin }, key)}\n`)
    const expiry = new Date(exp * 1_000).toISOString()
    const fileLines = files.map(({ name, sha256 }) => `  ${sha256}  ${name}\n`).join('')
    context.warn(`Signed ${version}. The signature expires at ${expiry}.\n${fileLines}`)
    return ExitCode.ok
  },
})

export const COMMANDS: readonly Command[] = [signCommand]
