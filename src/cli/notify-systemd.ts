import { execFile } from 'node:child_process'
import { setTimeout as wait } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { Logger } from '../log/logger.ts'
import { describeError } from '../std/errors.ts'

/**
 * The status that `systemctl status` shows once the program is ready. `piko install` waits for it.
 */
export const READY_STATUS = 'ready'

const POLL_INTERVAL_MS = 500
const SEND_TIMEOUT_MS = 10_000
/**
 * How many times each status is sent. Before version 246, systemd drops a message if its sender
 * exits before the message is read.
 */
const SENDS_PER_STATUS = 5

/**
 * Notifies systemd that the program has started, and then keeps its readiness status up to date. An
 * agent reports startup before it has a tunnel, so that boot does not wait for a node or for
 * approval. Uses systemd-notify(1) because Node has no Unix datagram sockets. Never rejects.
 */
export async function notifySystemd(isReady: () => boolean, logger: Logger): Promise<void> {
  let lastStatus: string | undefined
  try {
    for (let sendCount = 0; ; await wait(POLL_INTERVAL_MS, undefined, { ref: false })) {
      const status = isReady() ? READY_STATUS : 'not connected'
      sendCount = status === lastStatus ? sendCount + 1 : 0
      lastStatus = status
      if (sendCount >= SENDS_PER_STATUS) continue
      const args = ['--ready', `--status=${status}`]
      await promisify(execFile)('systemd-notify', args, { timeout: SEND_TIMEOUT_MS })
    }
  } catch (error) {
    logger.warn('failed to notify systemd', { reason: describeError(error) })
  }
}
