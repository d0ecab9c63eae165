import { bytes } from '../config/schema/number-fields.ts'
import { section } from '../config/schema/section.ts'
import { DEFAULT_SESSION_CONFIG } from '../yamux/config.ts'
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
  },
  { help: 'Streams of a tunnel. Each carries one request or connection.' },
)
