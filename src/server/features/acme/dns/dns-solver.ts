import { setTimeout as delay } from 'node:timers/promises'
import { SerialQueue } from '../../../../std/serial-queue.ts'
import { txtValueOf, type Challenge, type ChallengeSolver } from '../protocol/challenge-solver.ts'
import type { AcmeDnsConfig } from '../settings.ts'
import { runHook } from './run-hook.ts'
import { updateZone, type TxtChange } from './update-zone.ts'

/** The timeout for a single DNS record change. */
const CHANGE_TIMEOUT_MS = 120_000

/**
 * Creates a dns-01 solver (RFC 8555 §8.4) that uses the hook or RFC 2136 server in `acme.dns`.
 * Changes are serialized, because many hooks do a read-modify-write of the whole zone. The solver
 * does not check for propagation; it just waits for `acme.dns.delay`. `onCleanupError` is called if
 * a record cannot be removed.
 */
export function dnsSolver(
  config: AcmeDnsConfig,
  onLeftOver: (error: unknown) => void = () => {},
): ChallengeSolver {
  const queue = new SerialQueue()
  const change = (action: TxtChange['action'], challenge: Challenge, signal?: AbortSignal) =>
    queue.run(() => apply(config, { action, ...recordOf(challenge, config) }, signal))
  return {
    type: 'dns-01',
    present: (challenge, signal) => change('present', challenge, signal),
    settle: (_challenges, signal) => delay(config.delayMs, undefined, { signal }),
    cleanUp: (challenge) => change('cleanup', challenge).catch(onLeftOver),
  }
}

function recordOf(
  { name, keyAuthorization }: Challenge,
  { target }: AcmeDnsConfig,
): Omit<TxtChange, 'action'> {
  const value = txtValueOf({ keyAuthorization })
  const owner = target === '' ? `_acme-challenge.${name}` : target.toLowerCase().replace(/\.$/, '')
  return { name: `${owner}.`, value }
}

async function apply(config: AcmeDnsConfig, txt: TxtChange, signal?: AbortSignal): Promise<void> {
  signal?.throwIfAborted()
  const limit = new AbortController()
  const abort = (): void => limit.abort(signal?.reason)
  const late = (): void => limit.abort(new Error(`changing the DNS record ${txt.name} timed out after 2 minutes`))
  const timer = setTimeout(late, CHANGE_TIMEOUT_MS)
  signal?.addEventListener('abort', abort)
  try {
    if (config.hook === '') await updateZone(config.rfc2136, txt, limit.signal)
    else await runHook(config.hook, [txt.action, txt.name, txt.value], limit.signal)
  } catch (error) {
    limit.signal.throwIfAborted()
    throw error
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
  }
}
