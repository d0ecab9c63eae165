import { onTestFinished } from 'vitest'

/**
 * Collects the process warnings that match `text` during the test. Test files share a process, so
 * other warnings can come from timers that an earlier file left behind.
 */
export function collectProcessWarnings(text: string): Error[] {
  const warnings: Error[] = []
  const collect = (warning: Error): void => {
    if (String(warning).includes(text)) warnings.push(warning)
  }
  process.on('warning', collect)
  onTestFinished(() => void process.off('warning', collect))
  return warnings
}
