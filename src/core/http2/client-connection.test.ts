import { expect, test } from 'vitest'
import { frames, type Http2Field } from '#test/support/http2/http2-frames.ts'
import { ScriptedClient } from '#test/support/http2/http2-script.ts'

const head = (id: number, status: string, end: boolean, ...fields: Http2Field[]) =>
  frames.head(id, [[':status', status], ...fields], { end })
const LENGTH: Http2Field = ['content-length', '2']

test('a response can have a 1xx, duplicate headers, and trailers after a Content-Length body', () => {
  const client = new ScriptedClient().open()
  expect(client.sent()).toEqual(['HEADERS 1 :method GET :scheme http :path / END'])
  client.send(
    head(1, '103', false),
    head(1, '200', false, ['a', '1'], ['a', '2'], LENGTH),
    frames.data(1, 'hi'),
    frames.head(1, [['grpc-status', '0']], { end: true }),
  )
  expect(client.heard()).toEqual([
    '1 103',
    '1 200 a 1 a 2 content-length 2',
    '1 data hi',
    '1 end grpc-status 0',
    '1 closed in order',
  ])
})

test.each([
  ['HEAD', '200'],
  ['GET', '304'],
])('Content-Length does not imply a body in a response to %s with status %s', (method, status) => {
  const client = new ScriptedClient().open(method).send(head(1, status, true, LENGTH))
  expect(client.heard().slice(1)).toEqual(['1 end', '1 closed in order'])
})

test.each([
  ['no status', [frames.head(1, [['a', 'b']])]],
  ['the status 099', [head(1, '099', false)]],
  ['the status 101', [head(1, '101', false)]],
  ['a 1xx with END_STREAM', [head(1, '100', true)]],
  ['DATA after a 1xx', [head(1, '100', false), frames.data(1, 'a')]],
  ['DATA after a 204', [head(1, '204', false), frames.data(1, 'a')]],
  ['a missing body', [head(1, '200', true, LENGTH)]],
  ['a second head', [head(1, '200', false), head(1, '200', true)]],
])('a response with %s is malformed', (_, sent) => {
  const client = new ScriptedClient().open().clear()
  expect(client.send(...sent).sent()).toEqual(['RST 1 1'])
  expect(client.heard().at(-1)).toBe('1 closed malformed 1')
})

test('leading and trailing whitespace is trimmed from response header values', () => {
  const client = new ScriptedClient().open().clear()
  client.send(head(1, '200', true, ['link', ' <a> ']))
  expect(client.heard()[0]).toMatch(/^1 .*200 link <a>$/)
})

test('oversized response headers close the stream but not the connection', () => {
  const client = new ScriptedClient({ headBytesMax: 100 }).open()
  client.send(head(1, '200', true, ['a', 'b'.repeat(100)]))
  expect(client.heard()).toEqual(['1 closed head-too-large 8'])
})

test('REFUSED_STREAM marks a request as unprocessed, unless its response has started', () => {
  const client = new ScriptedClient().open().open().open()
  client.send(head(3, '200', false)).clear()
  client.send(frames.reset(1, 7), frames.reset(3, 7), frames.reset(5, 13))
  expect(client.heard()).toEqual([
    '1 closed peer-reset 7 unprocessed',
    '3 closed peer-reset 7',
    '5 closed peer-reset 13',
  ])
})

test('after a GOAWAY, streams above its last stream ID are marked unprocessed, and lower streams continue', () => {
  const client = new ScriptedClient().open().open().clear()
  client.send(frames.goAway(2 ** 31 - 1, 0))
  expect([client.heard(), client.connection.canOpenStream]).toEqual([['going away 0'], false])
  expect(client.send(frames.goAway(1, 0), head(1, '200', true)).heard()).toEqual([
    '3 closed peer-go-away 0 unprocessed',
    '1 200',
    '1 end',
    '1 closed in order',
    'closed in order',
  ])
})

test.each([
  [[], 'lost 8'],
  [[frames.goAway(1, 0)], 'lost 8'],
  [[frames.goAway(1, 7)], 'peer-go-away 7'],
])(
  'an accepted request is not marked unprocessed when the transport closes (%#)',
  (sent, cause) => {
    const client = new ScriptedClient().open().send(...sent)
    client.clear().connection.onTransportClosed()
    expect(client.heard()).toEqual([`1 closed ${cause}`, `closed ${cause}`])
    expect([client.stream(1).cause?.isConnectionLevel, client.sent()]).toEqual([true, []])
  },
)

test("a client respects the server's concurrent stream limit, and sends GOAWAY only after its last stream", () => {
  const client = new ScriptedClient().send(frames.settings([[3, 1]])).open()
  expect(client.connection.canOpenStream).toBe(false)
  client.clear().connection.goAway()
  expect(client.sent()).toEqual([])
  expect(client.send(head(1, '200', true)).sent()).toEqual(['GOAWAY 0 0'])
})

test('the connection emits its closed event after all its streams do, even if a stream handler closes the connection', () => {
  const client = new ScriptedClient()
  const events: string[][] = []
  client.connection.open({ method: 'GET', headers: [] }, false, {
    data: () => {},
    drain: () => {},
    end: () => client.connection.close(0),
    closed: () => void events.push(client.heard()),
  })
  client.send(head(1, '200', true))
  expect([...events, client.heard()]).toEqual([[], ['closed local 0']])
})

test('a server that resets every request is not treated as a flood', () => {
  const client = new ScriptedClient({ resetsMax: 1 })
  for (let id = 1; id < 20; id += 2) client.open().send(frames.reset(id, 2))
  expect(client.connection.canOpenStream).toBe(true)
})

test.each([head(3, '200', true), head(2, '200', true), frames.settings([[2, 1]])])(
  'the client rejects a stream opened by the server (%#)',
  (frame) => {
    expect(new ScriptedClient().open().send(frame).cause?.kind).toBe('protocol')
  },
)
