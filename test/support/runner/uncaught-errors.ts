import { onTestFinished } from 'vitest'

/**
 * The uncaught exceptions from now to the end of the test, which would otherwise end the process.
 */
export function uncaughtErrors(): unknown[] {
  const errors: unknown[] = []
  const others = process.listeners('uncaughtException')
  const keep = (error: unknown): void => void errors.push(error)
  process.removeAllListeners('uncaughtException').on('uncaughtException', keep)
  onTestFinished(() => {
    process.off('uncaughtException', keep)
    for (const other of others) process.on('uncaughtException', other)
  })
  return errors
}
