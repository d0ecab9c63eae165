import { writeFileSync } from 'node:fs'
import { readValueFile } from '../../config/schema/secret-file.ts'
import { choice } from '../../config/schema/text-fields.ts'
import { section } from '../../config/schema/section.ts'
import { errorCode } from '../../std/errors.ts'
import { type Command, definePlainCommand } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { UsageError } from '../usage.ts'

const keyGenerateCommand = definePlainCommand({
  words: ['key', 'generate'],
  arguments: '<file>',
  summary: 'Generate a token signing key',
  description:
    'Writes the private key to a file that only you can read, and prints the public key that ' +
    'nodes use to verify tokens (auth.ecdsa_public_key_file, rsa_public_key_file or ' +
    'jwks.endpoint). With HS256, the file is a shared secret that both signs and verifies ' +
    '(auth.hmac_secret_key_file).',
  examples: [
    'piko key generate signing.pem > public.pem',
    'piko key generate signing.pem --algorithm EdDSA --output jwks > keys.json',
    'piko key generate secret.key --algorithm HS256',
  ],
  flags: section({
    algorithm: choice(['ES256', 'ES384', 'ES512', 'RS256', 'EdDSA', 'HS256'], {
      help: 'Signing algorithm.',
    }),
    output: choice(['pem', 'jwks'], { help: 'Format of the public key.' }),
  }),
  async run({ flags, positionals, context }) {
    const { algorithm, output } = flags
    if (algorithm === 'EdDSA' && output === 'pem') {
      throw new UsageError('nodes only accept EdDSA keys in a key set: add --output jwks')
    }
    if (algorithm === 'HS256' && output === 'jwks') {
      throw new UsageError('HS256 has no public key to put in a key set')
    }
    const signingKeyModule = await import('../tokens/signing-key.ts')
    const text = signingKeyModule.newSigningKey(algorithm)
    writeNewFile(positionals[0] as string, text)
    if (algorithm === 'HS256') return ExitCode.ok
    const key = await signingKeyModule.readSigningKey(text)
    context.print(
      output === 'pem' ? signingKeyModule.publicPem(key) : signingKeyModule.publicKeySet(key),
    )
    return ExitCode.ok
  },
})

/**
 * Writes a new key file. Never overwrites an existing file, which may hold the key for tokens still
 * in use.
 */
function writeNewFile(path: string, text: string): void {
  try {
    writeFileSync(path, text, { flag: 'wx', mode: 0o600 })
  } catch (error) {
    if (errorCode(error) !== 'EEXIST') throw error
    throw new UsageError(`${path} already exists and will not be overwritten`)
  }
}

const keyFingerprintCommand = definePlainCommand({
  words: ['key', 'fingerprint'],
  arguments: '<file>',
  summary: 'Print the fingerprint of each key in a file',
  description:
    'Accepts a private key, public keys, a key set (JWKS) or an HMAC secret. A private key has ' +
    'the fingerprint of its public key, which "piko key list" shows. To find the key that ' +
    'signed a token, use "piko token inspect" with --key-file.',
  examples: ['piko key fingerprint signing.pem', 'piko key fingerprint keys.json'],
  flags: section({}),
  async run({ positionals, context }) {
    const content = readValueFile(positionals[0] as string)
    // The argument is not repeated, because it could be a pasted secret.
    if ('refused' in content) throw new UsageError(`the key file ${content.refused}`)
    if (/^\s*eyJ[\w-]+\.eyJ/.test(content.text)) {
      throw new UsageError(
        'the file contains a token, not a key; "piko token inspect <file> --key-file <keys>" ' +
          'shows the fingerprint of the key that signed it',
      )
    }
    const { listFingerprints } = await import('../tokens/token-report.ts')
    for (const fingerprint of await listFingerprints(content.text))
      context.print(`${fingerprint}\n`)
    return ExitCode.ok
  },
})

export const COMMANDS: readonly Command[] = [keyGenerateCommand, keyFingerprintCommand]
