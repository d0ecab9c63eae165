import { listPipesReadSince } from '../config/schema/read-text.ts'
import type { Logger } from '../log/logger.ts'

/**
 * Warns about pipes that this process has drained, and that workers will read again. Workers
 * receive the loaded settings, so only the reads since `loadedAtMs` count. Call this after
 * `serializeSettings`, which reads the files of tokens and secrets.
 */
export function warnAboutPipes(logger: Logger, loadedAtMs: number): void {
  for (const path of listPipesReadSince(loadedAtMs)) {
    logger.warn('workers cannot share a pipe', {
      path,
      reason: 'each worker reads it again, and hangs or finds it empty if it is written only once',
      hint: 'use a regular file, as with "sops exec-file --no-fifo", or set workers to 1',
    })
  }
}
