import { createCipheriv, createDecipheriv, createHash, randomBytes, scrypt } from 'node:crypto'
import { CodedError } from '../../std/errors.ts'

/**
 * The file of a backup, which is sealed as a whole:
 *
 *     "piko backup 1\n" │ salt 16 │ nonce 12 │ records, a line of JSON each │ tag 16 │ SHA-256 32
 *     └─────────── authenticated ───────────┘└───────── AES-256-GCM ────────┘
 *
 * The key is scrypt of the passphrase. The tag protects the content; the checksum of all bytes
 * before it only tells a damaged file from a wrong passphrase.
 */
const FORMAT = 1
const FIRST_LINE = Buffer.from(`piko backup ${FORMAT}\n`)
const NONCE_AT = FIRST_LINE.length + 16
const HEAD_BYTES = NONCE_AT + 12
const TAG_BYTES = 16
const CHECKSUM_BYTES = 32
/** Part of the format. It takes 32 MiB, so that it fits in a small container. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 3, maxmem: 64 * 1024 * 1024 }

/** A file cannot be opened; the message follows its name. */
export class BackupError extends CodedError<'foreign' | 'format' | 'damaged' | 'passphrase'> {
  override readonly name = 'BackupError'
}

export async function sealBackup(records: readonly object[], passphrase: string): Promise<Buffer> {
  const head = Buffer.concat([FIRST_LINE, randomBytes(HEAD_BYTES - FIRST_LINE.length)])
  const key = await keyOf(passphrase, head)
  const cipher = createCipheriv('aes-256-gcm', key, head.subarray(NONCE_AT))
  cipher.setAAD(head)
  const lines = records.map((record) => cipher.update(`${JSON.stringify(record)}\n`))
  const sealed = Buffer.concat([head, ...lines, cipher.final(), cipher.getAuthTag()])
  return Buffer.concat([sealed, checksumOf(sealed)])
}

/** All records of a file. Rejects with a BackupError unless the whole file is genuine. */
export async function openBackup(file: Buffer, passphrase: string): Promise<object[]> {
  const plain = await decrypt(checked(file), passphrase)
  const records: object[] = []
  // Line by line: all of them may be longer than a string can be.
  for (let at = 0, end = plain.indexOf('\n'); end !== -1; end = plain.indexOf('\n', at)) {
    records.push(JSON.parse(plain.toString('utf8', at, end)) as object)
    at = end + 1
  }
  return records
}

/** The file without its checksum. */
function checked(file: Buffer): Buffer {
  const format = /^piko backup (\d+)\n/.exec(file.toString('latin1', 0, 32))?.[1]
  if (format === undefined) throw new BackupError('foreign', 'it is not a backup of Piko')
  if (format !== String(FORMAT)) {
    throw new BackupError('format', `it has format ${format}; use the release that wrote it`)
  }
  const sealed = file.subarray(0, -CHECKSUM_BYTES)
  const isWhole = checksumOf(sealed).equals(file.subarray(-CHECKSUM_BYTES))
  if (isWhole && sealed.length >= HEAD_BYTES + TAG_BYTES) return sealed
  throw new BackupError('damaged', 'the file is damaged or incomplete')
}

async function decrypt(sealed: Buffer, passphrase: string): Promise<Buffer> {
  const head = sealed.subarray(0, HEAD_BYTES)
  const key = await keyOf(passphrase, head)
  const cipher = createDecipheriv('aes-256-gcm', key, head.subarray(NONCE_AT))
  cipher.setAAD(head).setAuthTag(sealed.subarray(-TAG_BYTES))
  const plain = cipher.update(sealed.subarray(HEAD_BYTES, -TAG_BYTES))
  try {
    cipher.final()
  } catch {
    throw new BackupError('passphrase', 'the passphrase is wrong')
  }
  return plain
}

async function keyOf(passphrase: string, head: Buffer): Promise<Buffer> {
  const salt = head.subarray(FIRST_LINE.length, NONCE_AT)
  // Systems differ in how they write letters with accents.
  const text = passphrase.normalize('NFC')
  return new Promise((resolve, reject) => {
    scrypt(text, salt, 32, SCRYPT, (error, key) => (error === null ? resolve(key) : reject(error)))
  })
}

function checksumOf(bytes: Buffer): Buffer {
  return createHash('sha256').update(bytes).digest()
}
