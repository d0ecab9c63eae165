import { createPrivateKey, generateKeyPairSync, type KeyObject, randomUUID } from 'node:crypto'
import {
  closeSync,
  existsSync,
  fsyncSync,
  linkSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { isAgentName } from '../../protocol/enrollment.ts'
import { isObject, jsonOf } from '../../std/shape.ts'
import { PikoError } from '../connect/piko-error.ts'

/**
 * The folder of an enrolled agent, which is all that it needs:
 *
 *     agent.key        its private key
 *     agent.name       the name under which the cluster last knew that key
 *     agent.receipt    what the cluster granted to that key, in case it forgets
 */
const KEY_FILE = 'agent.key'
const NAME_FILE = 'agent.name'
const RECEIPT_FILE = 'agent.receipt'

/** Nodes write less. A longer receipt is damaged, and might not fit in a request. */
const RECEIPT_BYTES_MAX = 8_192

export function hasIdentityKey(stateDir: string): boolean {
  return existsSync(join(stateDir, KEY_FILE))
}

/**
 * The private key of an agent, for Ed25519. It is on the disk before any node hears of it, so an
 * enrollment is never lost. Throws a PikoError.
 */
export function identityKey(stateDir: string, mayCreate: boolean): KeyObject {
  const path = join(stateDir, KEY_FILE)
  const isNew = !existsSync(path)
  if (isNew && !mayCreate) {
    throw new PikoError('invalid-option', `${path} does not exist: enroll with a join key first`)
  }
  try {
    if (isNew) createKey(path)
    const key = createPrivateKey(readFileSync(path))
    if (key.asymmetricKeyType !== 'ed25519') throw new Error('it is not an Ed25519 key')
    return key
  } catch (cause) {
    const text = `${path} cannot be ${isNew ? 'written' : 'read as a private key'}`
    throw new PikoError('invalid-option', text, { cause })
  }
}

/** Undefined if the folder has no name, or a damaged one. */
export function keptName(stateDir: string): string | undefined {
  try {
    const name = readFileSync(join(stateDir, NAME_FILE), 'utf8').trim()
    return isAgentName(name) ? name : undefined
  } catch {
    return undefined
  }
}

/** Never throws: the folder may be read-only, and nodes tell an agent the name of its key. */
export function keepName(stateDir: string, name: string): void {
  if (keptName(stateDir) !== name) keepLine(join(stateDir, NAME_FILE), name)
}

/** Undefined if the folder has no receipt, or a damaged one. Only nodes read its members. */
export function keptReceipt(stateDir: string): object | undefined {
  try {
    const bytes = readFileSync(join(stateDir, RECEIPT_FILE))
    const receipt = bytes.length <= RECEIPT_BYTES_MAX && jsonOf(bytes.toString())
    return isObject(receipt) ? receipt : undefined
  } catch {
    return undefined
  }
}

/** Never throws, like `keepName`. */
export function keepReceipt(stateDir: string, receipt: object): void {
  const text = JSON.stringify(receipt)
  if (JSON.stringify(keptReceipt(stateDir)) !== text) keepLine(join(stateDir, RECEIPT_FILE), text)
}

function keepLine(path: string, line: string): void {
  try {
    withDraft(path, `${line}\n`, (draft) => renameSync(draft, path))
  } catch {
    // The next token brings the next attempt.
  }
}

/** The file appears whole or not at all. Of two processes, the first one's stays. */
function createKey(path: string): void {
  const { privateKey } = generateKeyPairSync('ed25519')
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  // A receipt that is left would say that the new key pair was enrolled before.
  rmSync(join(dirname(path), RECEIPT_FILE), { force: true })
  withDraft(path, privateKey.export({ type: 'pkcs8', format: 'pem' }), (draft) => {
    try {
      linkSync(draft, path)
    } catch {
      // Some file systems have no links.
      if (!existsSync(path)) renameSync(draft, path)
    }
  })
}

/** Writes the content to a file beside `path`, which `publish` puts in its place. */
function withDraft(path: string, content: string | Buffer, publish: (draft: string) => void): void {
  const draft = `${path}.${randomUUID()}`
  try {
    writeFileSync(draft, content, { mode: 0o600, flag: 'wx' })
    flush(draft, 'r+')
    publish(draft)
  } finally {
    rmSync(draft, { force: true })
  }
  if (process.platform !== 'win32') flush(dirname(path), 'r')
}

function flush(path: string, flags: string): void {
  const descriptor = openSync(path, flags)
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
