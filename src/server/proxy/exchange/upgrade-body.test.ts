import { expect, onTestFinished, test, vi } from 'vitest'
import { acceptFake } from '#test/support/fakes/fake-http1-port.ts'
import { FakeSocket, settled } from '#test/support/fakes/fake-socket.ts'
import type { Http1Request } from '#io/net/edge/http1-request.ts'
import { UpgradeBody } from './upgrade-body.ts'

const HEAD = 'POST / HTTP/1.1\r\nHost: e\r\nConnection: upgrade\r\nUpgrade: x\r\n'

test.each([
  ['immediately', (action: () => void) => action()],
  ['later', queueMicrotask],
])(
  'UpgradeBody: a fully received body that is too large for an upgrade can be ' +
    'reread from the start (%s)',
  async (_name, run) => {
    const client = new FakeSocket()
    onTestFinished(() => void client.destroy())
    const onBody = vi.fn<() => void>()
    let seen = ''
    const ordinary = vi.fn<(request: Http1Request) => void>(({ body }) => {
      const data = (bytes: Uint8Array): void => void (seen += Buffer.from(bytes).toString())
      run(() => body.read({ data, end: () => void (seen += '.') }))
    })
    acceptFake(client, {
      request: (request) => {
        const handlers = { onBody, onTooLarge: () => ordinary(request), onRejected: () => {} }
        void new UpgradeBody(request, { framing: 'chunked', timeoutMs: 0, ...handlers })
      },
    })
    const pieces = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(0x70_00))
    const chunks = pieces.map((piece) => `7000\r\n${piece}\r\n`).join('')
    client.receive(`${HEAD}Transfer-Encoding: chunked\r\n\r\n${chunks}0\r\n\r\n`)
    await settled()
    expect([ordinary.mock.calls.length, onBody.mock.calls.length]).toEqual([1, 0])
    expect(seen === `${pieces.join('')}.`).toBe(true)
  },
)
