import { createCipheriv, createDecipheriv, createHash, randomBytes, scrypt } from 'node:crypto'
import { CodedError } from '#std/errors.ts'
import { unquote } from '#std/key-text.ts'

/**
 * The backup file format. The file is encrypted and authenticated as a whole:
 *
 *     "piko backup 1\n" │ salt 16 │ nonce 12 │ records, one JSON line each │ tag 16 │ SHA-256 32
 *     └─────────── authenticated ───────────┘└──────── AES-256-GCM ────────┘
 *
 * The key is derived from the passphrase with scrypt. The tag protects the content. The trailing
 * checksum, over all preceding bytes, only serves to distinguish a corrupt file from a wrong
 * passphrase.
 */
const FORMAT_VERSION = 1
const MAGIC_LINE = Buffer.from(`piko backup ${FORMAT_VERSION}\n`)
const NONCE_OFFSET = MAGIC_LINE.length + 16
const HEADER_BYTES = NONCE_OFFSET + 12
const TAG_BYTES = 16
const CHECKSUM_BYTES = 32
/**
 * The scrypt parameters are part of the format. They use 32 MiB, which fits in a small container.
 */
const SCRYPT_PARAMS = { N: 2 ** 15, r: 8, p: 3, maxmem: 64 * 1024 * 1024 }

/** The chunk size for decryption. */
const CHUNK_BYTES = 64 * 1024
const NEWLINE = 0x0a

/**
 * Thrown when a backup file cannot be decrypted. The caller prefixes the message with the file
 * name.
 */
export class BackupError extends CodedError<'foreign' | 'format' | 'damaged' | 'passphrase'> {
  override readonly name = 'BackupError'
}

/**
 * Encrypts the records and yields the file's bytes, holding at most one page of records in memory.
 */
export async function* encryptBackup(
  pages: AsyncIterable<readonly object[]> | Iterable<readonly object[]>,
  passphrase: string,
): AsyncGenerator<Buffer> {
  const header = Buffer.concat([MAGIC_LINE, randomBytes(HEADER_BYTES - MAGIC_LINE.length)])
  const key = await deriveKey(passphrase, header)
  const cipher = createCipheriv('aes-256-gcm', key, header.subarray(NONCE_OFFSET)).setAAD(header)
  const checksum = createHash('sha256')
  const addToChecksum = (bytes: Buffer) => {
    checksum.update(bytes)
    return bytes
  }
  yield addToChecksum(header)
  for await (const records of pages) {
    yield addToChecksum(
      cipher.update(records.map((record) => `${JSON.stringify(record)}\n`).join('')),
    )
  }
  yield addToChecksum(Buffer.concat([cipher.final(), cipher.getAuthTag()]))
  yield checksum.digest()
}

export interface DecryptedBackup {
  readonly count: number
  /** Records are decrypted and parsed lazily, and can be iterated only once. */
  readonly records: Iterable<object>
}

/** Decrypts a backup. Rejects with a BackupError unless the whole file is authentic. */
export async function decryptBackup(file: Buffer, passphrase: string): Promise<DecryptedBackup> {
  const encryptedBackup = verifyChecksum(file)
  const key = await deriveKey(passphrase, encryptedBackup)
  // The authentication tag comes last, so verify the whole file in a first pass before parsing.
  let count = 0
  for (const lines = decryptLines(encryptedBackup, key); lines.next().done !== true;) count += 1
  function* records(): Generator<object> {
    for (const line of decryptLines(encryptedBackup, key))
      yield JSON.parse(line.toString()) as object
  }
  return { count, records: records() }
}

/**
 * Returns an error that names the cause if a wrong passphrase differs from the right one only by
 * stray characters. Each attempt costs a key derivation, so only the likeliest mistake is tried.
 */
export async function findPassphraseMistake(
  file: Buffer,
  passphrase: string,
): Promise<BackupError | undefined> {
  const [candidate, cause] =
    unquote(passphrase) === passphrase
      ? [`${passphrase} `, 'the backup was created with a trailing space in it; add that space']
      : [unquote(passphrase), 'remove the whitespace or quotes around it']
  return decryptBackup(file, candidate).then(
    () => new BackupError('passphrase', `the passphrase is wrong: ${cause}`),
    () => undefined,
  )
}

/** Verifies the format and checksum, and returns the file without the checksum. */
function verifyChecksum(file: Buffer): Buffer {
  const format = /^piko backup (\d+)\n/.exec(file.toString('latin1', 0, 32))?.[1]
  if (format === undefined) throw new BackupError('foreign', 'the file is not a Piko backup')
  if (format !== String(FORMAT_VERSION)) {
    throw new BackupError(
      'format',
      `unsupported backup format ${format}; use the release that wrote it`,
    )
  }
  const encryptedBackup = file.subarray(0, -CHECKSUM_BYTES)
  const checksum = createHash('sha256').update(encryptedBackup).digest()
  const isIntact = checksum.equals(file.subarray(-CHECKSUM_BYTES))
  if (isIntact && encryptedBackup.length >= HEADER_BYTES + TAG_BYTES) return encryptedBackup
  throw new BackupError('damaged', 'the file is damaged or incomplete')
}

/** Yields the decrypted lines. Throws after the last line if the key is wrong. */
function* decryptLines(encrypted: Buffer, key: Buffer): Generator<Buffer> {
  const header = encrypted.subarray(0, HEADER_BYTES)
  const body = encrypted.subarray(HEADER_BYTES, -TAG_BYTES)
  const decipher = createDecipheriv('aes-256-gcm', key, header.subarray(NONCE_OFFSET))
  decipher.setAAD(header).setAuthTag(encrypted.subarray(-TAG_BYTES))
  let partialLine = Buffer.alloc(0)
  for (let offset = 0; offset < body.length; offset += CHUNK_BYTES) {
    const plaintext = Buffer.concat([
      partialLine,
      decipher.update(body.subarray(offset, offset + CHUNK_BYTES)),
    ])
    let start = 0
    for (
      let end = plaintext.indexOf(NEWLINE);
      end !== -1;
      end = plaintext.indexOf(NEWLINE, start)
    ) {
      yield plaintext.subarray(start, end)
      start = end + 1
    }
    partialLine = plaintext.subarray(start)
  }
  try {
    decipher.final()
  } catch {
    throw new BackupError('passphrase', 'the passphrase is wrong')
  }
}

async function deriveKey(passphrase: string, header: Buffer): Promise<Buffer> {
  const salt = header.subarray(MAGIC_LINE.length, NONCE_OFFSET)
  // Apply Unicode normalization, because operating systems encode accented letters differently.
  const text = passphrase.normalize('NFC')
  return new Promise((resolve, reject) => {
    scrypt(text, salt, 32, SCRYPT_PARAMS, (error, key) =>
      error === null ? resolve(key) : reject(error),
    )
  })
}
