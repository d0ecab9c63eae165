import { rmSync, writeFileSync } from 'node:fs'
import { readValueFile } from '#io/config/schema/secret-file.ts'
import { choice, text } from '#io/config/schema/text-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { errorCode } from '#std/errors.ts'
import { type Command, definePlainCommand } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { UsageError } from '#io/command/usage.ts'

const keyGenerateCommand = definePlainCommand({
  words: ['key', 'generate'],
  arguments: '<file>',
  summary: 'Generate a token signing key',
  description:
    'Writes the private key to a file that only you can read, and prints the public key that ' +
    'nodes use to verify tokens (auth.ecdsa_public_key_file, rsa_public_key_file or ' +
    'jwks.endpoint). With HS256, the file is a shared secret that both signs and verifies ' +
    '(auth.hmac_secret_key_file). Existing files are never overwritten.',
  examples: [
    'piko key generate signing.pem --public-key-file public.pem',
    'piko key generate signing.pem --algorithm EdDSA --output jwks --public-key-file keys.json',
    'piko key generate secret.key --algorithm HS256',
  ],
  flags: section({
    algorithm: choice(['ES256', 'ES384', 'ES512', 'RS256', 'EdDSA', 'HS256'], {
      help: 'Signing algorithm.',
    }),
    output: choice(['pem', 'jwks'], { help: 'Format of the public key.' }),
    publicKeyFile: text({
      ifEmpty: 'refused',
      help: 'New file to write the public key to, instead of printing it.',
    }),
  }),
  async run({ flags, positionals, context }) {
    const { algorithm, output, publicKeyFile } = flags
    const privateKeyFile = positionals[0] as string
    if (algorithm === 'EdDSA' && output === 'pem') {
      throw new UsageError('nodes only accept EdDSA keys in a key set: add --output jwks')
    }
    if (algorithm === 'HS256' && output === 'jwks') {
      throw new UsageError('HS256 has no public key to put in a key set')
    }
    if (algorithm === 'HS256' && publicKeyFile !== '') {
      throw new UsageError('HS256 has no public key to write to --public-key-file')
    }
    const signingKeyModule = await import('../tokens/signing-key.ts')
    const privateKey = signingKeyModule.newSigningKey(algorithm)
    writeNewFile(privateKeyFile, privateKey, 0o600)
    if (algorithm === 'HS256') return ExitCode.ok
    const key = await signingKeyModule.readSigningKey(privateKey)
    const publicKey =
      output === 'pem' ? signingKeyModule.publicPem(key) : signingKeyModule.publicKeySet(key)
    try {
      if (publicKeyFile === '') context.print(publicKey)
      else writeNewFile(publicKeyFile, publicKey, 0o644)
    } catch (error) {
      rmSync(privateKeyFile)
      throw error
    }
    return ExitCode.ok
  },
})

/**
 * Writes a new key file. Never overwrites an existing file, which may hold the key for tokens still
 * in use.
 */
function writeNewFile(path: string, content: string, mode: number): void {
  try {
    writeFileSync(path, content, { flag: 'wx', mode })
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
