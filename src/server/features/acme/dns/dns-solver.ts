import { setTimeout as delay } from 'node:timers/promises'
import { SerialQueue } from '../../../../std/serial-queue.ts'
import { txtValueOf, type Challenge, type ChallengeSolver } from '../protocol/challenge-solver.ts'
import type { AcmeDnsConfig } from '../settings.ts'
import { runHook } from './run-hook.ts'
import { updateZone, type TxtChange } from './update-zone.ts'

/** How long one change of a DNS record may take. */
const CHANGE_TIMEOUT_MS = 120_000

/**
 * Answers dns-01 (RFC 8555 §8.4) through the hook or the name server of `acme.dns`. It makes one
 * change at a time, since many hooks read a zone, edit it and write it back. It does not check that
 * the record has spread to all name servers, but waits for `acme.dns.delay`. `onLeftOver` gets the
 * error if a record cannot be removed.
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
  const late = (): void => limit.abort(new Error(`the change of ${txt.name} took over 2 minutes`))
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
