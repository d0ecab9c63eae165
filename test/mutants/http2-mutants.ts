import type { Mutant } from './mutant.ts'

/** Mutants in the HTTP/2 core. */
export const HTTP2_MUTANTS: readonly Mutant[] = [
  {
    name: 'http2-window-not-enforced',
    file: 'src/core/http2/stream/receive-window.ts',
    search: 'return this.availableBytes >= 0',
    replace: 'return true',
    why: "A client that ignores its window fills the node's memory.",
    tests: ['src/core/http2/flow-control.test.ts'],
  },
  {
    name: 'http2-streams-unbounded',
    file: 'src/core/http2/server-connection.ts',
    search: 'size >= config.streamsMax',
    replace: 'false',
    why: 'One connection opens any number of requests at once.',
    tests: ['src/core/http2/server-connection.test.ts'],
  },
  {
    name: 'http2-line-break-in-value',
    file: 'src/core/http2/message.ts',
    search: '!isAllInClass(value, TEXT_CLASS)',
    replace: 'false',
    why: 'A line break in a field value smuggles a request into HTTP/1.1.',
    tests: ['src/core/http2/server-connection.test.ts'],
  },
  {
    name: 'http2-endless-continuation',
    file: 'src/core/http2/frame/field-block.ts',
    search: 'this.frameCount += 1',
    replace: 'this.frameCount += Math.sign(fragment.length)',
    why: 'Empty CONTINUATION frames take memory and processor time without end.',
    tests: ['src/core/http2/flood-guard.test.ts'],
  },
  {
    name: 'http2-length-without-body',
    file: 'src/core/http2/server-connection.ts',
    search: 'isLast && (length ?? 0) > 0',
    replace: 'false',
    why: 'A request that announces a body and has none passes for a whole one.',
    tests: ['src/core/http2/server-connection.test.ts'],
  },
]
