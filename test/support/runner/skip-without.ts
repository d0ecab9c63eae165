import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:net'
import { assert, TestRunner } from 'vitest'

/** Whether all of 127.0.0.0/8 is local, as on Linux. macOS configures only 127.0.0.1. */
export const HAS_LOOPBACK_RANGE = await canBind('127.1.2.3')

const CAPABILITIES = {
  'loopback range': {
    isPresent: HAS_LOOPBACK_RANGE,
    reason: 'this machine cannot bind all loopback addresses of 127.0.0.0/8',
  },
  '/dev/full': { isPresent: existsSync('/dev/full'), reason: 'this machine has no /dev/full' },
}

/** Skips the running test, with a reason, if the operating system lacks the capability. */
export function skipWithout(capability: keyof typeof CAPABILITIES): void {
  const { isPresent, reason } = CAPABILITIES[capability]
  const test = TestRunner.getCurrentTest()
  assert(test !== undefined, 'skipWithout must be called in a test')
  const { skip } = test.context
  skip(!isPresent, reason)
}

async function canBind(host: string): Promise<boolean> {
  const server = createServer()
  try {
    await once(server.listen(0, host), 'listening')
    return true
  } catch (error) {
    // Any other error must fail the tests instead of skipping them.
    if ((error as NodeJS.ErrnoException).code !== 'EADDRNOTAVAIL') throw error
    return false
  } finally {
    server.close()
  }
}
