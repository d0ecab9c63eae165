import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import type { RemoteInfo } from 'node:dgram'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Tally } from './attacker.ts'

/** The only name that resolves, to 127.0.0.1. */
export const LISTED_NAME = 'listed.test'

const HEADER_BYTES = 12
const TYPE_A = 1
/** A pointer to the question's name, A, IN, no time to live, 127.0.0.1 (RFC 1035 §4.1.3). */
const ANSWER = Buffer.of(0xc0, HEADER_BYTES, 0, TYPE_A, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1)

const MOUNT = 'for f in resolv nsswitch; do mount --bind "$0/$f.conf" /etc/$f.conf || exit; done'

/** A name server on the loopback that answers for one name, and stays silent for all others. */
export class NameServer {
  /** The prefix of a command that asks only this server: it gets a mount namespace of its own. */
  readonly prefix: readonly [string, ...string[]]
  /** Why programs cannot use it; undefined when they can. Known after `listen`. */
  unavailableReason: string | undefined
  private readonly address = `127.0.${randomInt(1, 255)}.53`
  private readonly socket = createSocket('udp4', (query, from) => this.answer(query, from))
  private readonly ignored = new Set<string>()

  constructor(folder: string) {
    writeFileSync(join(folder, 'resolv.conf'), `nameserver ${this.address}\n`)
    writeFileSync(join(folder, 'nsswitch.conf'), 'hosts: files dns\n')
    this.prefix = ['unshare', '--mount', 'sh', '-c', `${MOUNT}; exec "$@"`, folder]
  }

  async listen(): Promise<void> {
    const [program, ...args] = this.prefix
    if (spawnSync(program, [...args, 'true']).status !== 0) {
      this.unavailableReason = 'a mount namespace needs root and unshare'
      return
    }
    await once(this.socket.bind(53, this.address), 'listening').catch((error: Error) => {
      this.unavailableReason = `no port for a name server: ${error.message}`
    })
  }

  takeTally(): Tally {
    const tally = { 'unanswered names': this.ignored.size }
    this.ignored.clear()
    return tally
  }

  close(): void {
    this.socket.close()
  }

  private answer(query: Buffer, { port, address }: RemoteInfo): void {
    const nameEnd = query.indexOf(0, HEADER_BYTES)
    const name = query.toString('latin1', HEADER_BYTES + 1, nameEnd).replaceAll(/[^\w-]/g, '.')
    if (name !== LISTED_NAME) return void this.ignored.add(name)
    const answers = query.readUInt16BE(nameEnd + 1) === TYPE_A ? [ANSWER] : []
    const header = Buffer.of(0x81, 0x80, 0, 1, 0, answers.length, 0, 0, 0, 0)
    const question = query.subarray(HEADER_BYTES, nameEnd + 5)
    this.socket.send([query.subarray(0, 2), header, question, ...answers], port, address)
  }
}
