import type { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { adviceOn } from '../client/connect/connect-advice.ts'
import { PikoError } from '../client/connect/piko-error.ts'
import { dialStream } from '../client/dial-stream.ts'
import { StreamDuplex } from '../client/stream-duplex.ts'
import { loadClientTls } from '../net/tls/client-tls-files.ts'
import { inPlace } from '../net/tls/tls-error.ts'
import { describeError } from '../std/errors.ts'
import { dialPlan } from './dial-plan.ts'
import type { ForwardStdioConfig } from './settings.ts'

/**
 * `piko forward stdio`: carries one connection between two streams and an endpoint. The end of
 * `input` is a half-close. Resolves when the service has ended its side and `output` has its bytes.
 */
export async function forwardStdio(
  endpointId: string,
  { connect, target }: ForwardStdioConfig,
  { input, output }: { readonly input: Readable; readonly output: Writable },
): Promise<void> {
  const tls = { current: inPlace('connect: tls', () => loadClientTls(connect.tls)) }
  const plan = dialPlan({ endpointId, target }, () => connect, tls)
  const stream = await dialStream(plan, new AbortController().signal).catch((error: unknown) => {
    if (!(error instanceof PikoError)) throw error
    const { token, tenantId } = connect
    const advice = adviceOn(error, { token: token.reveal(), tenantId, endpointId })
    const text = `cannot connect to ${endpointId}: ${describeError(error)}`
    throw new PikoError(error.code, advice === undefined ? text : `${text}; ${advice}`)
  })
  const connection = new StreamDuplex(stream, { allowHalfOpen: true })
  input.on('error', (error) => connection.destroy(error)).pipe(connection)
  await pipeline(connection, output, { end: false })
  input.unpipe(connection)
  connection.end()
  await new Promise((resolve) => output.write('', resolve))
  // The end of this side leaves with the turn.
  await nextTurn()
}
