import { bytes, duration, flag } from '../config/schema/number-fields.ts'
import { section } from '../config/schema/section.ts'
import { formatDuration } from '#std/duration.ts'
import { DEFAULT_SESSION_CONFIG, OUTAGE_TIMEOUT_MS } from '#core/yamux/config.ts'
import { INITIAL_WINDOW_BYTES } from '#core/yamux/frame.ts'

export const resumeField = flag({
  default: true,
  help:
    'Whether TCP connections and WebSockets resume on a new path when a node, load balancer ' +
    'or IP address changes. It must be enabled at every hop.',
})

/** Stream limits for a program's tunnels. */
export const streamSection = section(
  {
    maxWindowSize: bytes({
      default: DEFAULT_SESSION_CONFIG.windowBytesMax,
      min: INITIAL_WINDOW_BYTES,
      max: 64 * 1024 * 1024,
      help:
        'Maximum flow-control window per stream, which limits how many unread bytes the peer ' +
        'may send. The window starts at 256KiB and is auto-tuned to the network link and the ' +
        'reader’s speed.',
    }),
    outageTimeoutMs: duration({
      default: formatDuration(OUTAGE_TIMEOUT_MS.default),
      max: formatDuration(OUTAGE_TIMEOUT_MS.max),
      help:
        'How long existing streams stay open after a tunnel or a node-to-node connection ' +
        'becomes unresponsive. New requests never wait for an unresponsive connection. If ' +
        'the two peers have different values, the lower one applies. 0 aborts the streams ' +
        'immediately. It is also the time within which a connection must resume.',
    }),
    resume: resumeField,
  },
  { help: 'Tunnel streams. Each carries one request or connection.' },
)
