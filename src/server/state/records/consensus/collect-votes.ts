import type { Vote } from '#core/consensus/messages.ts'
import type { Timers } from '#io/net/loop/timers.ts'

/**
 * How long to wait for the remaining nodes once there are enough votes. A healthy node that is left
 * behind has to pull the records before it can accept the next proposal.
 */
const STRAGGLER_GRACE_MS = 200

/**
 * Resolves with the successful responses, in request order, when all requests have settled, shortly
 * after `isEnough` holds, or at the timeout. The timeout also covers the local node's request.
 */
export async function collectVotes(
  requests: readonly Promise<Vote>[],
  isEnough: (votes: readonly Vote[]) => boolean,
  timers: Pick<Timers, 'after'>,
  timeoutMs: number,
): Promise<Vote[]> {
  const responses = requests.map((): Vote | undefined => undefined)
  const getVotes = () => responses.filter((vote) => vote !== undefined)
  let cancelTimeout: (() => void) | undefined
  let cancelGrace: (() => void) | undefined
  await new Promise<unknown>((resolve) => {
    cancelTimeout = timers.after(timeoutMs, () => resolve(undefined))
    const receive = async (request: Promise<Vote>, index: number) => {
      responses[index] = await request
      if (cancelGrace !== undefined || !isEnough(getVotes())) return
      cancelGrace = timers.after(STRAGGLER_GRACE_MS, () => resolve(undefined))
    }
    void Promise.allSettled(requests.map(receive)).then(resolve)
  })
  cancelTimeout?.()
  cancelGrace?.()
  return getVotes()
}
