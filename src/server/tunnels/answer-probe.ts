import { MuxConnection, type MuxShared } from '../../mux/mux-connection.ts'
import type { Transport } from '../../mux/transport.ts'
import type { SessionConfig } from '../../yamux/config.ts'
import { YamuxError } from '../../yamux/errors.ts'
import { GoAwayCode } from '../../yamux/frame.ts'

/** The pings of a probe need one round trip. */
const PROBE_MS = 10_000

/**
 * Responds to the pings of `piko doctor` (PROBE_FIELD). The session is no upstream, so it leaves no
 * endpoint, event or usage behind.
 */
export function answerProbe(transport: Transport, runtime: MuxShared, config: SessionConfig): void {
  const end = (): void => connection.close(GoAwayCode.normal, new YamuxError('closed'))
  const timer = setTimeout(end, PROBE_MS).unref()
  const connection = new MuxConnection(
    transport,
    { accepted: (stream) => stream.reset(), peerGoAway() {}, closed: () => clearTimeout(timer) },
    { runtime, config },
  )
}
