import { readFileSync, statSync } from 'node:fs'
import { FileWatch } from '#io/config/reload/file-watch.ts'
import type { Logger } from '#io/log/logger.ts'
import { sanitizeUpdateStatus } from '#core/protocol/update-status.ts'
import {
  getFallbackStatusPath,
  UPDATE_STATUS_VARIABLE,
  type UpdateStatus,
} from '#core/protocol/updates.ts'
import type { UpdateStatusSource } from '#sdk/tunnels/update-status-sender.ts'
import { describeError } from '#std/errors.ts'
import { tryParseJson } from '#std/shape.ts'

const FILE_BYTES_MAX = 65_536

/** Follows the file that the updater writes. While it is invalid, the last status is kept. */
export class UpdateStatusFile implements UpdateStatusSource {
  report = encodeReport(undefined)
  private readonly path: string
  private readonly logger: Logger
  private readonly subscribers = new Set<() => void>()
  private readonly fileWatch = new FileWatch(() => this.reload())

  /** Returns undefined unless the agent was installed with automatic updates. */
  static fromEnvironment(logger: Logger): UpdateStatusFile | undefined {
    const path = process.env[UPDATE_STATUS_VARIABLE] ?? ''
    return path === '' ? undefined : new UpdateStatusFile(path, logger)
  }

  private constructor(path: string, logger: Logger) {
    this.path = path
    this.logger = logger
    this.fileWatch.watch([path, getFallbackStatusPath(path)])
    this.reload()
  }

  subscribe(onChange: () => void): () => void {
    this.subscribers.add(onChange)
    return () => this.subscribers.delete(onChange)
  }

  close(): void {
    this.fileWatch.close()
  }

  private reload(): void {
    const { path } = this
    try {
      this.report = encodeReport(readStatus(getFallbackStatusPath(path)) ?? readStatus(path))
    } catch (error) {
      this.logger.warn('failed to read the update status', { path, reason: describeError(error) })
    }
    for (const onChange of this.subscribers) onChange()
  }
}

function readStatus(path: string): UpdateStatus | undefined {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return undefined
  if (!stats.isFile() || stats.size > FILE_BYTES_MAX)
    throw new Error(`expected a regular file of at most ${FILE_BYTES_MAX} bytes`)
  const status = sanitizeUpdateStatus(tryParseJson(readFileSync(path, 'utf8')))
  if (status === undefined) throw new Error('the file is malformed')
  return status
}

function encodeReport(status: UpdateStatus | undefined): string {
  return Buffer.from(JSON.stringify(status ?? null)).toString('base64url')
}
