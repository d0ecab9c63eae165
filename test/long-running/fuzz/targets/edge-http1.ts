import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { deepStrictEqual, ok } from 'node:assert/strict'
import fc from 'fast-check'
import { REFUSED_MESSAGES, TO } from '../../../support/http/refused-requests.ts'
import { mutations, cuts, pieces, applyMutations } from '../damage.ts'
import type { Mutation } from '../damage.ts'
import { EdgeWorld } from '../edge-world.ts'
import type { Leave } from '../edge-world.ts'
import { fuzzTarget } from '../fuzz-target.ts'

/** A message of a client, and the expected result. */
interface Message {
  readonly bytes: string
  /** The path that the service receives; undefined if it must not receive the request. */
  readonly seen: string | undefined
  readonly statuses: readonly number[]
  readonly body?: string
  /** The state of the connection after it: the next message is read, ignored, or not HTTP. */
  readonly leaves: 'open' | 'last' | 'spliced'
}

/** Creates a message for its path. */
type Kind = (path: string, text: string) => Message

const fields = (more: string) => `HTTP/1.1\r\n${TO}${more}\r\n`
const CHAT = 'Connection: upgrade\r\nUpgrade: x\r\n'
/** Without `close`, the state of the connection would depend on whether more bytes follow. */
const LAST_CHAT = 'Connection: upgrade, close\r\nUpgrade: x\r\n'
const length = (text: string) => `Content-Length: ${text.length}\r\n`
const chunk = (text: string) =>
  `${text === '' ? '' : `${text.length.toString(16)}\r\n${text}\r\n`}0\r\n\r\n`

function served(bytes: string, path: string, more: Partial<Message> = {}): Message {
  return { bytes, seen: path, statuses: [200], body: '', leaves: 'open', ...more }
}

const SERVED: readonly Kind[] = [
  (path) => served(`GET ${path} ${fields('')}`, path),
  (path) => served(`HEAD ${path} ${fields('')}`, path),
  (path) =>
    served(`GET ${path}/large ${fields('')}`, `${path}/large`, { body: 'x'.repeat(40_000) }),
  (path, text) => served(`POST ${path} ${fields(length(text))}${text}`, path, { body: text }),
  (path, text) =>
    served(`PUT ${path} ${fields('Transfer-Encoding: chunked\r\n')}${chunk(text)}`, path, {
      body: text,
    }),
  (path, text) =>
    served(`POST ${path}/early ${fields(length(text))}${text}`, `${path}/early`, { body: 'early' }),
  (path, text) =>
    served(`POST ${path} ${fields(`Expect: 100-continue\r\n${length(text)}`)}${text}`, path, {
      statuses: [100, 200],
      body: text,
    }),
  (path) => served(`GET ${path} HTTP/1.0\r\n${TO}Connection: keep-alive\r\n\r\n`, path),
  // An upgrade with so large a body is an ordinary request.
  (path, text) => {
    const head = `POST ${path} ${fields(`${CHAT}Transfer-Encoding: chunked\r\n`)}`
    const piece = text.padEnd(0x20_00, 'x')
    const chunks = `2000\r\n${piece}\r\n`.repeat(10)
    return served(head + chunks + chunk(''), path, { body: piece.repeat(10) })
  },
]

const LAST: readonly Kind[] = [
  (path) => served(`GET ${path} ${fields('Connection: close\r\n')}`, path, { leaves: 'last' }),
  (path) => served(`GET ${path} HTTP/1.0\r\n${TO}\r\n`, path, { leaves: 'last' }),
  (path, text) =>
    served(
      `POST ${path}/unwanted ${fields(`Expect: 100-continue\r\n${length(`${text}.`)}`)}${text}.`,
      `${path}/unwanted`,
      { statuses: [401], leaves: 'last' },
    ),
  (path) => served(`GET ${path} ${fields(LAST_CHAT)}`, path, { statuses: [403], leaves: 'last' }),
  (path, text) =>
    served(`POST ${path} ${fields(LAST_CHAT + length(`${text}.`))}${text}.`, path, {
      statuses: [403],
      leaves: 'last',
    }),
  (path) =>
    served(`GET ${path}/switch ${fields(CHAT)}`, `${path}/switch`, {
      statuses: [101],
      leaves: 'spliced',
    }),
]

const REFUSED: readonly Kind[] = REFUSED_MESSAGES.map(({ bytes, status }) => () => ({
  bytes,
  seen: undefined,
  statuses: [status],
  leaves: 'last',
}))

const text = fc.string({ unit: 'binary-ascii', maxLength: 60 })
const message = fc.tuple(
  fc.oneof(
    { weight: 4, arbitrary: fc.constantFrom(...SERVED) },
    { weight: 1, arbitrary: fc.constantFrom(...LAST) },
    { weight: 2, arbitrary: fc.constantFrom(...REFUSED) },
  ),
  text,
)
const leave: fc.Arbitrary<Leave> = fc.constantFrom('served', 'served', 'served', 'finish', 'reset')
const connection = fc.record({
  messages: fc.array(message, { minLength: 1, maxLength: 6 }),
  leave,
  // For damaged bytes, only the order of responses is checked.
  damage: fc.oneof({ weight: 3, arbitrary: fc.constant<readonly Mutation[]>([]) }, mutations),
  cuts,
})

interface Script {
  readonly messages: readonly (readonly [Kind, string])[]
  readonly leave: Leave
  readonly damage: readonly Mutation[]
  readonly cuts: readonly number[]
}

/** The maximum of requests for the service and responses for the client. */
interface Expected {
  readonly bytes: string
  readonly seen: readonly string[]
  readonly responses: readonly Omit<Response, 'closes'>[]
  /** Bytes after a 101, which are returned unchanged. */
  readonly echo: string
  /** Whether the node closes the connection. */
  readonly closes: boolean
  /**
   * Whether all requests are served without an upgrade, so that a FIN after them loses no response.
   */
  readonly isPlain: boolean
}

interface Response {
  readonly status: number
  readonly closes: boolean
  readonly seen: string | undefined
  readonly body: string | undefined
}

/** Statuses of Piko's own responses that close the connection. */
const CLOSING = new Set([400, 408, 413, 417, 426, 431])

let world: EdgeWorld | undefined
let connections = 0
/**
 * The last connections are checked again, because a request that the service must not receive may
 * arrive late.
 */
let recent: { readonly id: string; readonly check: () => void }[] = []
const RECENT_MAX = 64

/**
 * Complete connections to the proxy port, a few at once, with a model of the requests that the
 * service may receive.
 */
export const edgeHttp1 = fuzzTarget(
  'edge-http1',
  fc.array(connection, { minLength: 1, maxLength: 6 }),
  async (scripts) => {
    const late = recent
    recent = []
    for (const { check } of late) check()
    recent = late
    while (recent.length > RECENT_MAX) world?.forget((recent.shift() as { id: string }).id)
    await Promise.all(scripts.map(async (script) => tryOne(world as EdgeWorld, script)))
  },
  {
    prepare: async () => {
      world ??= await EdgeWorld.start()
    },
    dispose: async () => {
      await world?.stop()
      world = undefined
      recent = []
    },
  },
)

async function tryOne(edge: EdgeWorld, script: Script): Promise<void> {
  const id = connectionId()
  const expected = predict(id, script)
  const whole = Buffer.from(expected.bytes, 'latin1')
  const isDamaged = script.damage.length > 0
  const bytes = isDamaged ? applyMutations(whole, script.damage) : whole
  // The last response of a damaged connection is unknown.
  const leaving = isDamaged && script.leave === 'served' ? 'finish' : script.leave
  const isServed = (answer: string) => !expected.closes && isWhole(answer, expected)
  const answer = await edge.converse(pieces(bytes, script.cuts), { leave: leaving, isServed })
  const check = (): void => {
    const about = `\n${JSON.stringify({ id, sent: Buffer.from(bytes).toString('latin1'), answer })}`
    checkOrder(id, edge.seenOf(id), answer, { leave: leaving, about })
    if (!isDamaged) checkPrediction(edge.seenOf(id), answer, { expected, leave: leaving, about })
  }
  check()
  recent.push({ id, check })
}

/** An id that damage cannot turn into that of another connection. */
function connectionId(): string {
  return createHash('sha256').update(String(connections++)).digest('hex').slice(0, 16)
}

function predict(id: string, { messages }: Script): Expected {
  const all = messages.map(([kind, body], place) => kind(`/${id}/${place}`, body))
  const end = all.findIndex(({ leaves }) => leaves !== 'open')
  const looked = end === -1 ? all : all.slice(0, end + 1)
  const behind = end === -1 ? [] : all.slice(end + 1)
  const leaves = looked.at(-1)?.leaves
  return {
    bytes: all.map(({ bytes }) => bytes).join(''),
    seen: looked.flatMap(({ seen }) => seen ?? []),
    responses: looked.flatMap(({ statuses, seen, body }) =>
      statuses.map((status) => ({
        status,
        seen: status === 100 ? undefined : seen,
        body: status === 100 ? '' : body,
      })),
    ),
    echo: leaves === 'spliced' ? behind.map(({ bytes }) => bytes).join('') : '',
    closes: leaves === 'last',
    isPlain: looked.every(({ bytes, seen }) => seen !== undefined && !bytes.includes('Upgrade:')),
  }
}

function isWhole(answer: string, { responses, echo }: Expected): boolean {
  const { all, rest } = readResponses(answer)
  return all.length === responses.length && rest.length === echo.length
}

/** For any input: requests are served in order, and none after a refusal. */
function checkOrder(
  id: string,
  seen: readonly string[],
  answer: string,
  { leave: left, about }: { leave: Leave; about: string },
): void {
  const { all } = readResponses(answer)
  // Searches the fields instead of complete responses: damage may have refused a HEAD, whose 502
  // has a length and no body.
  const paths = [...answer.matchAll(/\r\nx-seen: (\S+)\r\n/g)].map(([, path]) => path as string)
  // Damage may have changed a path to that of another connection.
  const answered = paths.filter((path) => path.split('/')[1] === id)
  deepStrictEqual(seen.slice(0, answered.length), answered, `responses out of order${about}`)
  // After a reset, the client may have lost responses that were sent.
  if (left === 'reset') return
  ok(seen.length <= answered.length + 1, `more than one request at a time${about}`)
  for (const { status, body, closes } of all) {
    // The service may refuse a damaged request with its own body.
    const isRefusal = CLOSING.has(status) && body?.startsWith('{"error"') === true
    if (isRefusal) ok(closes, `a refusal leaves the connection open${about}`)
  }
  const last = all.findIndex(({ closes }) => closes)
  if (last === -1) return
  ok(last === all.length - 1, `a response after the last${about}`)
  // The service may have received the request that the last response refuses, if its body was
  // malformed.
  const finals = all.filter(({ status }) => status !== 100).length
  const [unanswered] = seen.slice(answered.length)
  const isRefusedItself = unanswered !== undefined && Number(unanswered.split('/')[2]) < finals
  ok(unanswered === undefined || isRefusedItself, `a request after the last response${about}`)
}

function checkPrediction(
  seen: readonly string[],
  answer: string,
  { expected, leave: left, about }: { expected: Expected; leave: Leave; about: string },
): void {
  const { all, rest } = readResponses(answer)
  const responses = all.map(({ status, seen: path, body }, place) => {
    // The text of a refusal is not checked.
    const isKnown = expected.responses[place]?.body !== undefined
    return { status, seen: path, body: isKnown ? body : undefined }
  })
  if (left === 'served' || (left === 'finish' && expected.isPlain)) {
    deepStrictEqual(seen, expected.seen, `requests of the service${about}`)
    deepStrictEqual(responses, expected.responses, `responses${about}`)
    deepStrictEqual(rest, expected.echo, `the echo${about}`)
  } else {
    deepStrictEqual(seen, expected.seen.slice(0, seen.length), `requests of the service${about}`)
    deepStrictEqual(responses, expected.responses.slice(0, responses.length), `responses${about}`)
  }
}

/** The complete responses in a text, parsed naively, and the rest. */
function readResponses(answer: string): { all: Response[]; rest: string } {
  const all: Response[] = []
  let rest = answer
  for (;;) {
    const end = rest.indexOf('\r\n\r\n')
    const head = rest.slice(0, end + 2)
    const status = Number(/^HTTP\/1\.1 (\d{3}) /.exec(head)?.[1] ?? 0)
    if (end === -1 || status === 0) return { all, rest }
    const behind = rest.slice(end + 4)
    const body = bodyIn(behind, head, status)
    if (body === undefined) return { all, rest }
    const seen = /^x-seen: (.*)\r$/im.exec(head)?.[1]
    const closes = /^connection: close/im.test(head)
    all.push({ status, seen, closes, body: body.text })
    rest = behind.slice(body.bytes)
    if (status === 101) return { all, rest }
  }
}

function bodyIn(
  behind: string,
  head: string,
  status: number,
): { text: string; bytes: number } | undefined {
  if (status < 200 || /^x-bodiless: /im.test(head)) return { text: '', bytes: 0 }
  const size = /^content-length: (\d+)\r$/im.exec(head)?.[1]
  if (size !== undefined) {
    const bytes = Number(size)
    return behind.length < bytes ? undefined : { text: behind.slice(0, bytes), bytes }
  }
  if (!/^transfer-encoding: chunked\r$/im.test(head)) {
    // The response to a HEAD that damage made malformed for the service, or one until the end.
    const rest = /^connection: close\r$/im.test(head) ? behind : ''
    return { text: rest, bytes: rest.length }
  }
  let all = ''
  let at = 0
  for (;;) {
    const line = behind.indexOf('\r\n', at)
    if (line === -1) return undefined
    const bytes = Number.parseInt(behind.slice(at, line), 16)
    if (behind.length < line + 4 + bytes) return undefined
    all += behind.slice(line + 2, line + 2 + bytes)
    at = line + 4 + bytes
    if (bytes === 0) return { text: all, bytes: at }
  }
}
