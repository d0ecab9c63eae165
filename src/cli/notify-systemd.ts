import { execFile } from 'node:child_process'
import { setTimeout as wait } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { Logger } from '../log/logger.ts'
import { describeError } from '../std/errors.ts'

/** What `systemctl status` shows of a program that serves. `piko install` waits for it. */
export const READY_STATUS = 'ready'

const LOOK_MS = 500
const SEND_MS = 10_000
/** Before version 246, systemd drops a message whose sender has ended before it is read. */
const SENDS = 5

/**
 * Tells systemd that the program has started, and from then on whether it serves. An agent has
 * started before it has a tunnel: the machine's boot must not wait for a node or for an approval.
 * Node has no Unix datagram sockets, so systemd-notify(1) sends the messages. Never rejects.
 */
export async function notifySystemd(isReady: () => boolean, logger: Logger): Promise<void> {
  let told: string | undefined
  try {
    for (let sends = 0; ; await wait(LOOK_MS, undefined, { ref: false })) {
      const status = isReady() ? READY_STATUS : 'not connected'
      sends = status === told ? sends + 1 : 0
      told = status
      if (sends >= SENDS) continue
      const args = ['--ready', `--status=${status}`]
      await promisify(execFile)('systemd-notify', args, { timeout: SEND_MS })
    }
  } catch (error) {
    logger.warn('cannot report to systemd', { reason: describeError(error) })
  }
}
