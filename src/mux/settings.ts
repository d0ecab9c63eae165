import { bytes, duration } from '../config/schema/number-fields.ts'
import { section } from '../config/schema/section.ts'
import { formatDuration } from '../std/duration.ts'
import { DEFAULT_SESSION_CONFIG, OUTAGE_TIMEOUT_MS } from '../yamux/config.ts'
import { INITIAL_WINDOW_BYTES } from '../yamux/frame.ts'

/** The limits for streams of a program's tunnels. */
export const streamSection = section(
  {
    maxWindowSize: bytes({
      default: DEFAULT_SESSION_CONFIG.windowBytesMax,
      min: INITIAL_WINDOW_BYTES,
      max: 64 * 1024 * 1024,
      help:
        'The most bytes that one stream may send to this side before they are read. A window ' +
        'begins at 256KiB, and grows as far as the link and the speed of its reader need.',
    }),
    outageTimeoutMs: duration({
      default: formatDuration(OUTAGE_TIMEOUT_MS.default),
      max: formatDuration(OUTAGE_TIMEOUT_MS.max),
      help:
        'How long open streams wait for a tunnel, or a connection between nodes, that has ' +
        'stopped responding. New requests never wait for it. The shorter time of the two ends ' +
        'applies; 0 cuts the streams at once.',
    }),
  },
  { help: 'Streams of a tunnel. Each carries one request or connection.' },
)
