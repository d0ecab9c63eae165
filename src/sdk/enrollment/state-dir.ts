import { createPrivateKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { writeAtomicallySync } from '#io/files/atomic-write.ts'
import { isAgentName } from '#core/protocol/enrollment.ts'
import { isObject, tryParseJson } from '#std/shape.ts'
import { PikoError } from '../connect/piko-error.ts'

/**
 * The files in an enrolled agent's state directory, which hold all of its state:
 *
 *     agent.key        its private key
 *     agent.name       the name under which that key is enrolled
 *     agent.receipt    proof of the enrollment, used if the cluster loses its record of the agent
 */
const KEY_FILE = 'agent.key'
const NAME_FILE = 'agent.name'
const RECEIPT_FILE = 'agent.receipt'

/**
 * Maximum receipt size. A larger file is treated as corrupt, since it might not fit in an
 * enrollment request.
 */
const RECEIPT_BYTES_MAX = 8_192

export function hasIdentityKey(stateDir: string): boolean {
  return existsSync(join(stateDir, KEY_FILE))
}

/**
 * Loads or creates the agent's Ed25519 private key. A new key is persisted before its public key is
 * sent to any node, so a crash cannot lose an enrolled key. Throws a PikoError.
 */
export function loadOrCreateKey(stateDir: string, mayCreate: boolean): KeyObject {
  const path = join(stateDir, KEY_FILE)
  const isNewKey = !existsSync(path)
  if (isNewKey && !mayCreate) {
    throw new PikoError('invalid-option', `${path} does not exist: enroll with a join key first`)
  }
  try {
    if (isNewKey) createKey(path)
    const key = createPrivateKey(readFileSync(path))
    if (key.asymmetricKeyType !== 'ed25519') throw new Error('not an Ed25519 key')
    return key
  } catch (cause) {
    const text = `${path} cannot be ${isNewKey ? 'written' : 'read as a private key'}`
    throw new PikoError('invalid-option', text, { cause })
  }
}

/** Returns the stored agent name, or undefined if it is missing or corrupt. */
export function loadName(stateDir: string): string | undefined {
  try {
    const name = readFileSync(join(stateDir, NAME_FILE), 'utf8').trim()
    return isAgentName(name) ? name : undefined
  } catch {
    return undefined
  }
}

/**
 * Stores the agent name on a best-effort basis. Write errors are ignored, because the directory may
 * be read-only and a node can report the name again.
 */
export function saveName(stateDir: string, name: string): void {
  if (loadName(stateDir) !== name) tryWriteLine(join(stateDir, NAME_FILE), name)
}

/**
 * Returns the stored enrollment receipt, or undefined if it is missing or corrupt. The agent treats
 * the receipt as opaque.
 */
export function loadReceipt(stateDir: string): object | undefined {
  try {
    const bytes = readFileSync(join(stateDir, RECEIPT_FILE))
    const receipt = bytes.length <= RECEIPT_BYTES_MAX && tryParseJson(bytes.toString())
    return isObject(receipt) ? receipt : undefined
  } catch {
    return undefined
  }
}

/** Stores the enrollment receipt on a best-effort basis. Write errors are ignored. */
export function saveReceipt(stateDir: string, receipt: object): void {
  const text = JSON.stringify(receipt)
  if (JSON.stringify(loadReceipt(stateDir)) !== text)
    tryWriteLine(join(stateDir, RECEIPT_FILE), text)
}

function tryWriteLine(path: string, line: string): void {
  try {
    writeAtomicallySync(path, `${line}\n`)
  } catch {
    // Ignore the error. The write is retried when the next token is fetched.
  }
}

/** Creates the key file atomically. If two processes race, the first one wins. */
function createKey(path: string): void {
  const { privateKey } = generateKeyPairSync('ed25519')
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  // A leftover receipt would make the new key pair look previously enrolled.
  rmSync(join(dirname(path), RECEIPT_FILE), { force: true })
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' })
  writeAtomicallySync(path, pem, { keepsExisting: true })
}
