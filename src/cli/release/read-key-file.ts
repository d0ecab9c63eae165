import { readValueFile } from '#io/config/schema/secret-file.ts'
import { toError } from '#std/errors.ts'
import { UsageError } from '#io/command/usage.ts'
import { readSigningKey, type SigningKey } from '../tokens/signing-key.ts'

/** Reads and parses the key file that a flag names. Rejects with a UsageError. */
export async function readKeyFile<Key>(
  flag: string,
  path: string,
  parse: (keyText: string) => Key | Promise<Key>,
): Promise<Key> {
  const content = readValueFile(path)
  // The path is not repeated, because it could be a pasted secret.
  if ('refused' in content) throw new UsageError(`${flag}: the file ${content.refused}`)
  try {
    return await parse(content.text)
  } catch (error) {
    throw new UsageError(`${flag}: ${toError(error).message}`)
  }
}

/** Reads the private key that `--key-file` names. Rejects with a UsageError. */
export async function readUpdateKey(path: string): Promise<SigningKey> {
  if (path === '') throw new UsageError('--key-file is required')
  return readKeyFile('--key-file', path, async (keyText) => {
    // With a shared secret, every device could sign updates for all others.
    if (!keyText.includes('PRIVATE KEY')) throw new Error('it is not a private key in PEM')
    return readSigningKey(keyText)
  })
}
