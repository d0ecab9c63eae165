import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'
import { pipeline } from 'node:stream/promises'
import { adviceOn } from '../sdk/connect/connect-advice.ts'
import { PikoError } from '../sdk/connect/piko-error.ts'
import { dialStream } from '../sdk/dial-stream.ts'
import { StreamDuplex } from '../sdk/stream-duplex.ts'
import { loadClientTls } from '../net/tls/client-tls-files.ts'
import { inPlace } from '../net/tls/tls-error.ts'
import { describeError } from '../std/errors.ts'
import { dialPlan } from './dial-plan.ts'
import type { ForwardStdioConfig } from './settings.ts'

interface StdioStreams {
  readonly input: typeof process.stdin
  readonly output: typeof process.stdout
}

/**
 * `piko forward stdio`: carries one connection between two streams and an endpoint. Each direction
 * ends by itself. Resolves when both have, `output` has its bytes, and the node has all of `input`.
 */
export async function forwardStdio(
  endpointId: string,
  { connect, target }: ForwardStdioConfig,
  { input, output }: StdioStreams,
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
  const closed = new Promise<Error | undefined>((resolve) => (stream.whenClosed = resolve))
  const connection = new StreamDuplex(stream, { allowHalfOpen: true })
  input.on('error', (error) => connection.destroy(error)).pipe(connection)
  await pipeline(
    connection.on('error', () => {}),
    output,
    { end: false },
  )
  await closeOutput(output)
  // Nobody types to a service that has said its last word.
  if (input.isTTY) {
    input.unpipe(connection)
    connection.end()
  }
  const cause = await closed
  // Without half-close, the end of the service has closed both directions in order.
  const hasRest = input.readableLength + connection.writableLength > 0
  if (cause === undefined && connection.errored === null && !hasRest) return
  const text = `the connection to ${endpointId} ended before all input was delivered`
  throw new PikoError('reset', text, { cause: connection.errored ?? cause })
}

/** The reader of standard output sees its end, while the process goes on. */
async function closeOutput(output: StdioStreams['output']): Promise<void> {
  await new Promise((resolve) => output.write('', resolve))
  // This ends a socket, even if standard input is the same one.
  await new Promise<void>((resolve) => output.end(resolve))
  // A pipe ends only with its descriptor, which Node never closes. The next file would get that.
  closeSync(output.fd)
  openSync(devNull, 'w')
}
