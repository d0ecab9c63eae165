import { setTimeout as delay } from 'node:timers/promises'
import { SerialQueue } from '#std/serial-queue.ts'
import {
  computeTxtValue,
  type Challenge,
  type ChallengeSolver,
} from '../protocol/challenge-solver.ts'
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
export function createDnsSolver(
  config: AcmeDnsConfig,
  onCleanupError: (error: unknown) => void = () => {},
): ChallengeSolver {
  const queue = new SerialQueue()
  const changeTxtRecord = (
    action: TxtChange['action'],
    challenge: Challenge,
    signal?: AbortSignal,
  ) => queue.run(() => applyChange(config, { action, ...toTxtRecord(challenge, config) }, signal))
  return {
    type: 'dns-01',
    present: (challenge, signal) => changeTxtRecord('present', challenge, signal),
    waitForPropagation: (_challenges, signal) => delay(config.delayMs, undefined, { signal }),
    cleanUp: (challenge) => changeTxtRecord('cleanup', challenge).catch(onCleanupError),
  }
}

function toTxtRecord(
  { name, keyAuthorization }: Challenge,
  { target }: AcmeDnsConfig,
): Omit<TxtChange, 'action'> {
  const value = computeTxtValue({ keyAuthorization })
  const recordName =
    target === '' ? `_acme-challenge.${name}` : target.toLowerCase().replace(/\.$/, '')
  return { name: `${recordName}.`, value }
}

async function applyChange(
  config: AcmeDnsConfig,
  txtChange: TxtChange,
  signal?: AbortSignal,
): Promise<void> {
  signal?.throwIfAborted()
  const controller = new AbortController()
  const abort = (): void => controller.abort(signal?.reason)
  const onTimeout = (): void =>
    controller.abort(
      new Error(`updating the DNS record ${txtChange.name} timed out after 2 minutes`),
    )
  const timer = setTimeout(onTimeout, CHANGE_TIMEOUT_MS)
  signal?.addEventListener('abort', abort)
  try {
    if (config.hook === '') await updateZone(config.rfc2136, txtChange, controller.signal)
    else
      await runHook(
        config.hook,
        [txtChange.action, txtChange.name, txtChange.value],
        controller.signal,
      )
  } catch (error) {
    controller.signal.throwIfAborted()
    throw error
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
  }
}
