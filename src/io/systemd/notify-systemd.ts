import { execFile } from 'node:child_process'
import { setTimeout as wait } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { Logger } from '../log/logger.ts'
import { describeError } from '#std/errors.ts'
import { getNotifyCommand, NOTIFY_TIMEOUT_MS } from './notify-command.ts'

const POLL_INTERVAL_MS = 500
const RETRY_DELAY_MS_MAX = 30_000
/**
 * How many times each status is sent. Before version 246, systemd drops a message if its sender
 * exits before the message is read.
 */
const SENDS_PER_STATUS = 5

/**
 * Notifies systemd that the program has started, and then keeps its readiness status up to date. An
 * agent reports startup before it has a tunnel, so that boot does not wait for a node or for
 * approval. Retries failures with exponential backoff. Never rejects.
 */
export async function notifySystemd(getStatus: () => string, logger: Logger): Promise<void> {
  let lastStatus: string | undefined
  let sendCount = 0
  for (let delayMs = POLL_INTERVAL_MS; ; await wait(delayMs, undefined, { ref: false })) {
    const status = getStatus()
    if (status !== lastStatus) sendCount = 0
    lastStatus = status
    if (sendCount >= SENDS_PER_STATUS) continue
    try {
      const [file, args] = getNotifyCommand(['READY=1', `STATUS=${status}`])
      await promisify(execFile)(file, args, { timeout: NOTIFY_TIMEOUT_MS })
      sendCount++
      delayMs = POLL_INTERVAL_MS
    } catch (error) {
      const isFirstFailure = delayMs === POLL_INTERVAL_MS
      if (isFirstFailure) logger.warn('failed to notify systemd', { reason: describeError(error) })
      delayMs = Math.min(2 * delayMs, RETRY_DELAY_MS_MAX)
    }
  }
}
