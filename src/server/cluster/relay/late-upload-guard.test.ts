import { expect, test } from 'vitest'
import { spliceStreams } from '#io/mux/stream-splice.ts'
import { fakeStream } from '#test/support/fakes/fake-upstream.ts'
import { NOOP_STREAM_HANDLER } from '../../base/upstreams/connection-pin.ts'
import { guardLateUpload } from './late-upload-guard.ts'

/** Sends FIN on both streams in the given order, while the listener leaves bytes unread. */
function endBoth(order, isUpgraded) {
  const streams = {
    relayStream: fakeStream(NOOP_STREAM_HANDLER),
    tunnel: Object.assign(fakeStream(NOOP_STREAM_HANDLER), { queuedBytes: 1_000 }),
  }
  const { relayStream, tunnel } = streams
  const { handlerB } = guardLateUpload({
    ...streams,
    ...spliceStreams(relayStream, tunnel),
    isUpgraded: () => isUpgraded,
    isDraining: () => false,
  })
  tunnel.attach(handlerB)
  for (const name of order) streams[name].sendEnd()
  return { relayStream: relayStream.calls, tunnel: tunnel.calls }
}

const ORDERS = [
  ['tunnel', 'relayStream'],
  ['relayStream', 'tunnel'],
]

test.each(ORDERS)('an unread upload gets a deadline once %s and then %s end', (...order) => {
  expect(endBoth(order, false)).toEqual({ relayStream: ['end'], tunnel: ['end', 'finish'] })
})

test.each(ORDERS)('an upgraded connection gets no deadline once %s and then %s end', (...order) => {
  expect(endBoth(order, true)).toEqual({ relayStream: ['end'], tunnel: ['end'] })
})
