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
import { PikoError } from '../connect/piko-error.ts'

/**
 * The private key of an agent: Ed25519, in `agent.key` of its folder. It is on the disk before any
 * node hears of it, so an enrollment is never lost. Throws a PikoError.
 */
export function identityKey(stateDir: string, mayCreate: boolean): KeyObject {
  const path = join(stateDir, 'agent.key')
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

/** The file appears whole or not at all. Of two processes, the first one's stays. */
function createKey(path: string): void {
  const { privateKey } = generateKeyPairSync('ed25519')
  const draft = `${path}.${randomUUID()}`
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  try {
    const pem = privateKey.export({ type: 'pkcs8', format: 'pem' })
    writeFileSync(draft, pem, { mode: 0o600, flag: 'wx' })
    flush(draft, 'r+')
    try {
      linkSync(draft, path)
    } catch {
      // Some file systems have no links.
      if (!existsSync(path)) renameSync(draft, path)
    }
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
